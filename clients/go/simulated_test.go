// This file runs tests on a simulated clock, so that their timeouts do not depend on the speed of the machine.
// That clock stands still while a goroutine waits for a socket, so these tests also have a network in memory.

package driftkv

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"
)

// networks has the network of each simulated test.
var networks sync.Map

type network struct {
	listeners sync.Map
	lastPort  atomic.Int64
}

// The simulated clock begins in the year 2000, and the start of the program must lie before that.
func init() { epoch = epoch.Add(-time.Since(time.Unix(0, 0))) }

func simulated(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		networks.Store(t, &network{})
		// The clock stops with the test, so goroutines that wait for it must end before.
		t.Cleanup(func() { time.Sleep(patience) })
		test(t)
	})
}

// networkOf returns nil for a test that uses real sockets.
func networkOf(t testing.TB) *network {
	found, _ := networks.Load(t)
	n, _ := found.(*network)
	return n
}

// listen returns a listener and its address. Port 0 stands for a free one.
func listen(t testing.TB, host, port string) (net.Listener, string) {
	n := networkOf(t)
	if n == nil {
		listener, err := net.Listen("tcp", net.JoinHostPort(host, port))
		must(t, err)
		return listener, listener.Addr().String()
	}
	if port == "0" {
		port = strconv.FormatInt(n.lastPort.Add(1), 10)
	}
	listener, address := bufconn.Listen(1<<20), net.JoinHostPort(host, port)
	n.listeners.Store(address, listener)
	return listener, address
}

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	if n == nil {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	listener, ok := n.listeners.Load(address)
	if !ok {
		return nil, fmt.Errorf("dial %s: %w", address, syscall.ECONNREFUSED)
	}
	return listener.(*bufconn.Listener).DialContext(ctx)
}

// onNetworkOf makes a client dial in the network of that test.
func onNetworkOf(t testing.TB) ClientOption {
	return clientOption(func(c *config) {
		if n := networkOf(t); n != nil {
			c.dialer.options = []grpc.DialOption{grpc.WithContextDialer(n.dial)}
		}
	})
}
