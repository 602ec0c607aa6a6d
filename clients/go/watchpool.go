// This file has the connections of watches. A waiting watch takes up a stream, and proxies often allow
// only 100 on a connection. So watches never share one with other calls.

package driftkv

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"
)

const watchesPerConnection = 100

type watchPool struct {
	closing group

	mutex    sync.Mutex
	isClosed bool
	open     []*watchConnection
}

type watchConnection struct {
	*connection
	watches int
	// expiry closes the connection while it has no watch. It is nil otherwise.
	expiry *time.Timer
}

// take returns a connection to address with room for one more watch.
func (p *watchPool) take(address string, with dialer) (*watchConnection, error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.isClosed {
		return nil, &Error{Message: "the client is closed", cause: ErrClosed}
	}
	index := slices.IndexFunc(p.open, func(c *watchConnection) bool {
		return c.address == address && c.watches < watchesPerConnection
	})
	if index < 0 {
		conn, err := with.dial(address)
		if err != nil {
			return nil, err
		}
		index, p.open = len(p.open), append(p.open, &watchConnection{connection: conn})
	}
	c := p.open[index]
	if c.watches++; c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
	return c, nil
}

// release ends the use of c, which may be nil. The last watch closes it, unless it is still being opened.
func (p *watchPool) release(c *watchConnection) {
	if c == nil {
		return
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if c.watches--; c.watches > 0 {
		return
	}
	if c.channel.GetState() != connectivity.Connecting {
		p.remove(c)
		return
	}
	c.expiry = time.AfterFunc(connectTimeout, func() {
		p.mutex.Lock()
		defer p.mutex.Unlock()
		if c.watches == 0 {
			p.remove(c)
		}
	})
}

// remove closes c in the background, because that takes seconds if it is silent.
func (p *watchPool) remove(c *watchConnection) {
	if index := slices.Index(p.open, c); index >= 0 {
		p.open = slices.Delete(p.open, index, index+1)
		if c.expiry != nil {
			c.expiry.Stop()
		}
		p.closing.start(c.close)
	}
}

func (p *watchPool) close() {
	p.mutex.Lock()
	p.isClosed = true
	for len(p.open) > 0 {
		p.remove(p.open[0])
	}
	p.mutex.Unlock()
	p.closing.close()
}
