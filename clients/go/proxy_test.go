// This file has a network between the client and a node, whose connections a test can hold up.

package driftkv

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

type proxy struct {
	address string
	network *network
	// admits returns when the connection with this number, counted from 1, may go on. It may be nil.
	admits func(number int64)
	// bytesPerTick limits each direction to so many bytes in 10 ms, unless it is zero.
	bytesPerTick     int
	accepted, closed atomic.Int64
	// silenced is the number of the last connection that passes nothing on.
	silenced atomic.Int64
}

// before starts p in front of f.
func (p *proxy) before(t *testing.T, f *fake) *proxy {
	listener, address := listen(t, "127.0.0.1", "0")
	t.Cleanup(func() { listener.Close() })
	p.address, p.network = address, networkOf(t)
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(near, p.accepted.Add(1), f.address)
		}
	}()
	return p
}

func (p *proxy) serve(near net.Conn, number int64, address string) {
	defer p.closed.Add(1)
	defer near.Close()
	if p.admits != nil {
		p.admits(number)
	}
	if far, err := p.network.dial(context.Background(), address); err == nil {
		defer far.Close()
		go p.pass(near, far, number)
		p.pass(far, near, number)
	}
}

func (p *proxy) pass(to io.Writer, from io.Reader, number int64) {
	buffer, ticks := make([]byte, 64<<10), time.Tick(10*time.Millisecond)
	if p.bytesPerTick > 0 {
		buffer = buffer[:p.bytesPerTick]
	}
	for {
		count, err := from.Read(buffer)
		if err != nil {
			return
		}
		if number > p.silenced.Load() {
			to.Write(buffer[:count])
		}
		if count == p.bytesPerTick {
			<-ticks
		}
	}
}

// silence makes the connections that are open now swallow everything, as when a NAT forgets them.
func (p *proxy) silence() {
	// A simulated clock must move on, or the last reply would be as recent as the next call.
	<-time.After(time.Millisecond)
	p.silenced.Store(p.accepted.Load())
}

// gate returns a function that blocks until the other one is called, or the test ends.
func gate(t *testing.T) (pass, open func()) {
	opened := make(chan struct{})
	open = sync.OnceFunc(func() { close(opened) })
	t.Cleanup(open)
	return func() { <-opened }, open
}

// named returns a name for the port of address, and the option that looks it up with lookUp.
func named(address string, lookUp func() ([]string, error)) (string, ClientOption) {
	_, port, _ := net.SplitHostPort(address)
	return "kv.test:" + port, clientOption(func(c *config) {
		c.dialer.lookUp = func(context.Context, string) ([]string, error) { return lookUp() }
	})
}

// silentTwin takes connections at the port of address on 127.0.0.2, and never answers.
func silentTwin(t *testing.T, address string) {
	_, port, _ := net.SplitHostPort(address)
	listener, _ := listen(t, "127.0.0.2", port)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			defer conn.Close()
		}
	}()
}
