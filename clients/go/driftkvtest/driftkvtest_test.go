// The test binary also plays the program driftkv, and a test process that is killed.

package driftkvtest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "driftkv.io/driftkv/driftkvv1"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "up" {
		playProgram(os.Getenv("STAND_IN"))
		return
	}
	m.Run()
}

// echo answers each get with the arguments of its program.
type echo struct{ pb.UnimplementedKvServer }

func (echo) Get(context.Context, *pb.GetRequest) (*pb.GetReply, error) {
	return &pb.GetReply{Siblings: []*pb.Sibling{{Value: []byte(strings.Join(os.Args[1:], " "))}}}, nil
}

// playProgram has a data directory in $TMPDIR while it serves.
func playProgram(role string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterKvServer(server, echo{})
	switch role {
	case "old":
		log.Fatal("unexpected argument '--single' found")
	case "chatty":
		fmt.Println("all nodes serve")
	case "hung":
		log.Fatal(server.Serve(listener))
	case "deaf":
		fmt.Println(listener.Addr())
		log.Fatal(server.Serve(listener))
	default:
		data, err := os.MkdirTemp("", "data")
		if err != nil {
			log.Fatal(err)
		}
		defer os.Remove(data)
		go server.Serve(listener)
		fmt.Println(listener.Addr())
	}
	io.Copy(io.Discard, os.Stdin)
	// This would end the program before it cleans up, if its stderr were a pipe to a dead process.
	log.Print("stopping")
}

// standIn makes the test binary the program, and returns a function that counts the files it has left.
func standIn(t *testing.T, role string) (leftovers func() int) {
	self, err := os.Executable()
	check(t, err)
	folder := t.TempDir()
	t.Setenv("TMPDIR", folder)
	t.Setenv("STAND_IN", role)
	t.Setenv("DRIFTKV_PROGRAM", self)
	t.Setenv("DRIFTKV_TEST_ENDPOINTS", "")
	t.Setenv("DRIFTKV_ENDPOINTS", "127.0.0.1:1")
	// The race detector would delay each exit by a second.
	t.Setenv("GORACE", "atexit_sleep_ms=0")
	return func() int {
		entries, err := os.ReadDir(folder)
		check(t, err)
		return len(entries)
	}
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func says(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
}

func TestANodeGetsItsManifestAndEndsWithItsTest(t *testing.T) {
	leftovers := standIn(t, "")
	t.Run("inner", func(t *testing.T) {
		arguments, err := Start(t, WithManifest("kv.yaml")).Bucket(t).Get(t.Context(), "k")
		check(t, err)
		equal(t, "arguments", string(arguments), "up --single --stop-on-eof -f kv.yaml")
		equal(t, "files while it serves", leftovers(), 1)
	})
	equal(t, "files afterwards", leftovers(), 0)
}

func TestTheProgramIsFoundOnThePath(t *testing.T) {
	folder := t.TempDir()
	leftovers := standIn(t, "")
	check(t, os.Symlink(os.Getenv("DRIFTKV_PROGRAM"), filepath.Join(folder, "driftkv")))
	t.Setenv("DRIFTKV_PROGRAM", "")
	t.Setenv("PATH", folder)
	Start(t)
	equal(t, "nodes", leftovers(), 1)
}

func TestGivenNodesAreUsedAndNoneIsStarted(t *testing.T) {
	leftovers := standIn(t, "")
	given := Start(t).Address
	t.Setenv("DRIFTKV_TEST_ENDPOINTS", given)
	equal(t, "address", Start(t, WithManifest("kv.yaml")).Address, given)
	_, err := Bucket(t).Get(t.Context(), "k")
	check(t, err)
	equal(t, "nodes", leftovers(), 1)
}

func TestEachBucketHasANewPlainName(t *testing.T) {
	for test, want := range map[string]string{
		"TestCart/two items#01":  "testcart-two-items-01-",
		strings.Repeat("a", 300): strings.Repeat("a", nameBytesMax) + "-",
		"ü":                      "",
	} {
		name := bucketName(test)
		equal(t, name+" is as expected", regexp.MustCompile("^"+want+"[a-z2-7]{12}$").MatchString(name), true)
		equal(t, name+" comes again", bucketName(test) == name, false)
	}
}

func TestAProgramThatIsMissingOrWrongIsExplained(t *testing.T) {
	leftovers := standIn(t, "old")
	_, err := start("", patience)
	says(t, err, "0.4.0", "unexpected argument '--single' found")
	t.Setenv("STAND_IN", "chatty")
	_, err = start("", patience)
	says(t, err, `"all nodes serve" instead of an address`)
	t.Setenv("STAND_IN", "hung")
	_, err = start("", 20*time.Millisecond)
	says(t, err, "did not start a node within 20ms")
	t.Setenv("DRIFTKV_PROGRAM", filepath.Join(t.TempDir(), "missing"))
	_, err = start("", patience)
	says(t, err, "cannot run", "DRIFTKV_PROGRAM", "DRIFTKV_TEST_ENDPOINTS")
	equal(t, "files", leftovers(), 0)
}

func TestAProgramThatDoesNotStopIsKilled(t *testing.T) {
	standIn(t, "deaf")
	p, err := start("", patience)
	check(t, err)
	says(t, p.stop(20*time.Millisecond), "was killed")
}

func TestNothingStaysWhenTheTestProcessIsKilled(t *testing.T) {
	if os.Getenv("STAND_IN") == "victim" {
		Bucket(t)
		Bucket(t)
		fmt.Println(Start(t).Address)
		io.Copy(io.Discard, os.Stdin)
		return
	}
	leftovers := standIn(t, "victim")
	victim := exec.CommandContext(t.Context(), os.Getenv("DRIFTKV_PROGRAM"), "-test.run=^"+t.Name()+"$")
	_, err := victim.StdinPipe()
	check(t, err)
	output, err := victim.StdoutPipe()
	check(t, err)
	check(t, victim.Start())
	address, err := bufio.NewReader(output).ReadString('\n')
	check(t, err)
	equal(t, "nodes, of which one is shared", leftovers(), 2)
	conn, err := net.Dial("tcp", strings.TrimSpace(address))
	check(t, err)
	defer conn.Close()

	check(t, victim.Process.Kill())
	says(t, victim.Wait(), "killed")
	// The connection ends when the program does.
	check(t, conn.SetDeadline(time.Now().Add(patience)))
	_, err = io.Copy(io.Discard, conn)
	equal(t, "the program goes on", os.IsTimeout(err), false)
	for poll, late := time.Tick(5*time.Millisecond), time.After(patience); leftovers() > 0; {
		select {
		case <-poll:
		case <-late:
			t.Fatal("a node has left its data")
		}
	}
}
