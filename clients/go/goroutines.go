// This file has what the goroutines of a client need to end with it.

package driftkv

import (
	"context"
	"sync"
	"time"
)

// group has goroutines that may be started at any time, even while their client is being closed.
type group struct {
	mutex    sync.Mutex
	isClosed bool
	running  sync.WaitGroup
}

// start runs work in a goroutine, and reports false instead if the group is closed.
func (g *group) start(work func()) bool {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	if !g.isClosed {
		g.running.Go(work)
	}
	return !g.isClosed
}

// close waits for all goroutines.
func (g *group) close() {
	g.mutex.Lock()
	g.isClosed = true
	g.mutex.Unlock()
	g.running.Wait()
}

// sleep waits, and reports whether ctx has lasted.
func sleep(ctx context.Context, length time.Duration) bool {
	select {
	case <-time.After(length):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
