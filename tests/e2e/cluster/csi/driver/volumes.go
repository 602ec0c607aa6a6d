// Makes, mounts, enlarges and deletes volumes. As in a cloud, a volume grows in two steps, and the second
// one is up to the kubelet.

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// directory is where the volume or the snapshot with this id has its files.
func (d *driver) directory(id string) string {
	return filepath.Join(d.folder, id)
}

func (d *driver) CreateVolume(_ context.Context, request *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	id, size := request.Name, request.CapacityRange.GetRequiredBytes()
	if volume := d.volumes[id]; volume != nil {
		return &csi.CreateVolumeResponse{Volume: volume}, nil
	}
	source := request.VolumeContentSource.GetSnapshot().GetSnapshotId()
	if source != "" && d.snapshots[source] == nil {
		return nil, status.Errorf(codes.NotFound, "there is no snapshot %s", source)
	}
	directory := d.directory(id)
	if err := os.MkdirAll(directory, 0o755); err != nil {
		return nil, err
	}
	// Only root can write to a new volume, so pods depend on their fsGroup.
	if err := syscall.Mount("tmpfs", directory, "tmpfs", 0, fmt.Sprintf("size=%d,mode=755", size)); err != nil {
		return nil, err
	}
	if source != "" {
		if err := copyAll(d.directory(source), directory); err != nil {
			return nil, errors.Join(err, unmount(directory))
		}
	}
	d.volumes[id] = &csi.Volume{
		VolumeId: id, CapacityBytes: size, ContentSource: request.VolumeContentSource,
		VolumeContext: map[string]string{"directory": directory},
	}
	return &csi.CreateVolumeResponse{Volume: d.volumes[id]}, nil
}

func (d *driver) DeleteVolume(_ context.Context, request *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	delete(d.volumes, request.VolumeId)
	return &csi.DeleteVolumeResponse{}, unmount(d.directory(request.VolumeId))
}

func (d *driver) NodePublishVolume(_ context.Context, request *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	directory := d.directory(request.VolumeId)
	if isSameDevice(directory, request.TargetPath) {
		return &csi.NodePublishVolumeResponse{}, nil
	}
	if err := os.MkdirAll(request.TargetPath, 0o755); err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, syscall.Mount(directory, request.TargetPath, "", syscall.MS_BIND, "")
}

func (*driver) NodeUnpublishVolume(_ context.Context, request *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	return &csi.NodeUnpublishVolumeResponse{}, unmount(request.TargetPath)
}

func (d *driver) ControllerExpandVolume(_ context.Context, request *csi.ControllerExpandVolumeRequest) (*csi.ControllerExpandVolumeResponse, error) {
	volume := d.volumes[request.VolumeId]
	if volume == nil {
		return nil, status.Errorf(codes.NotFound, "there is no volume %s", request.VolumeId)
	}
	volume.CapacityBytes = max(volume.CapacityBytes, request.CapacityRange.GetRequiredBytes())
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: volume.CapacityBytes, NodeExpansionRequired: true}, nil
}

func (d *driver) NodeExpandVolume(_ context.Context, request *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	volume := d.volumes[request.VolumeId]
	if volume == nil {
		return nil, status.Errorf(codes.NotFound, "there is no volume %s", request.VolumeId)
	}
	err := syscall.Mount("", d.directory(volume.VolumeId), "", syscall.MS_REMOUNT, fmt.Sprintf("size=%d", volume.CapacityBytes))
	return &csi.NodeExpandVolumeResponse{CapacityBytes: volume.CapacityBytes}, err
}

// unmount removes a mount and its directory. It may be repeated.
func unmount(directory string) error {
	err := syscall.Unmount(directory, syscall.MNT_DETACH)
	if err == nil || errors.Is(err, syscall.EINVAL) {
		err = os.Remove(directory)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func isSameDevice(one, other string) bool {
	var a, b syscall.Stat_t
	return syscall.Stat(one, &a) == nil && syscall.Stat(other, &b) == nil && a.Dev == b.Dev
}
