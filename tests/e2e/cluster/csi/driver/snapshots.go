// Takes and deletes snapshots. A snapshot is atomic, because the pod that uses the volume stands still while
// its files are copied.

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func (d *driver) CreateSnapshot(ctx context.Context, request *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	id, volume := request.Name, d.volumes[request.SourceVolumeId]
	if snapshot := d.snapshots[id]; snapshot != nil {
		return &csi.CreateSnapshotResponse{Snapshot: snapshot}, nil
	}
	if volume == nil {
		return nil, status.Errorf(codes.NotFound, "there is no volume %s", request.SourceVolumeId)
	}
	if err := os.RemoveAll(d.directory(id)); err != nil {
		return nil, err
	}
	for _, pid := range users(d.directory(volume.VolumeId)) {
		defer syscall.Kill(pid, syscall.SIGCONT)
		if err := stop(ctx, pid); err != nil {
			return nil, err
		}
	}
	if err := copyAll(d.directory(volume.VolumeId), d.directory(id)); err != nil {
		return nil, err
	}
	d.snapshots[id] = &csi.Snapshot{
		SnapshotId: id, SourceVolumeId: volume.VolumeId, SizeBytes: volume.CapacityBytes,
		CreationTime: timestamppb.Now(), ReadyToUse: true,
	}
	return &csi.CreateSnapshotResponse{Snapshot: d.snapshots[id]}, nil
}

func (d *driver) DeleteSnapshot(_ context.Context, request *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if d.snapshots[request.SnapshotId] == nil {
		return &csi.DeleteSnapshotResponse{}, nil
	}
	delete(d.snapshots, request.SnapshotId)
	return &csi.DeleteSnapshotResponse{}, os.RemoveAll(d.directory(request.SnapshotId))
}

// users lists the processes that have the volume in `directory` as the data directory of a node.
func users(directory string) (pids []int) {
	processes, _ := os.ReadDir("/proc")
	for _, process := range processes {
		pid, err := strconv.Atoi(process.Name())
		if err == nil && isSameDevice(directory, fmt.Sprintf("/proc/%d/root/var/lib/driftkv", pid)) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// stop returns once no thread of the process runs.
func stop(ctx context.Context, pid int) error {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return err
	}
	for isRunning(pid) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Millisecond):
		}
	}
	return nil
}

func isRunning(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, thread := range threads {
		if text, err := os.ReadFile(thread); err == nil && !strings.Contains(string(text), "State:\tT") {
			return true
		}
	}
	return false
}

func copyAll(from, to string) error {
	if said, err := exec.Command("cp", "-a", from+"/.", to).CombinedOutput(); err != nil {
		return fmt.Errorf("cp: %w: %s", err, said)
	}
	return nil
}
