// This file decides whether a failed attempt is held against its node, which all calls then avoid.
// A caller who gave the node too little time proves nothing, so the client asks the node itself.

package driftkv

import (
	"context"
	"sync/atomic"
	"time"
)

// fairTimeMax is enough time for a healthy node, however long the timeout of the client is.
const fairTimeMax = time.Second

// node is an address that requests are routed to.
type node struct {
	*connection
	// hasFailed is set by an attempt that fails because of the node, and cleared by one that succeeds.
	hasFailed atomic.Bool
	// isProbed is true while a probe decides whether the node has failed.
	isProbed atomic.Bool
	// alarm tells the goroutine that tracks this node of a failure. Given addresses have none.
	alarm atomic.Pointer[context.CancelFunc]
}

func (n *node) failed() {
	n.hasFailed.Store(true)
	if alarm := n.alarm.Load(); alarm != nil {
		(*alarm)()
	}
}

func (n *node) answered() {
	if n.hasFailed.Load() {
		n.hasFailed.Store(false)
	}
}

// judge acts on the failure of an attempt at n, which was told that it has so much time.
func (c *Client) judge(n *node, failure *Error, given time.Duration, hasOthers bool) {
	switch failure.Code {
	case ErrOverloaded, ErrDiskFull, ErrTooOld, ErrUnauthenticated:
		// The node works, and other requests would gain nothing by avoiding it.
	case ErrDeadlineExceeded:
		if c.isFair(given) {
			c.router.failed(n)
		}
	default:
		if failure.hasExpired() {
			c.judgeSilence(n, failure, hasOthers)
			return
		}
		c.router.failed(n)
		if failure.wasUnsent {
			n.redialIfStuck()
		}
	}
}

func (c *Client) judgeSilence(n *node, failure *Error, hasOthers bool) {
	silence := failure.silence
	isFair := c.isFair(silence.length)
	if isFair {
		c.router.failed(n)
	}
	if !silence.isTotal {
		return
	}
	// Without others, the next attempt has no better chance than a new connection.
	if isFair || (!hasOthers && silence.length >= attemptShort) {
		n.redial(silence.since, !failure.wasUnsent)
	} else if n.isProbed.CompareAndSwap(false, true) {
		// If all callers were in a hurry, a silent node would otherwise be used until the keepalive ends.
		c.router.goroutines.start(func() { c.probe(n) })
	}
}

// probe gives n a fair time to answer.
func (c *Client) probe(n *node) {
	defer n.isProbed.Store(false)
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.life, c.fairTime())
	defer cancel()
	if !n.probe(ctx)() && n.isQuietSince(began.Add(c.fairTime()/2)) && c.life.Err() == nil {
		c.router.failed(n)
		n.redial(began, true)
	}
}

func (c *Client) fairTime() time.Duration { return min(fairTimeMax, c.defaults.timeout/2) }

// isFair allows for the moment that passes between the start of a call and its first attempt.
func (c *Client) isFair(given time.Duration) bool { return given >= c.fairTime()*19/20 }
