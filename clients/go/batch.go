// This file paces the keys of one call with many keys.
//
// The time of a key begins with its turn, and stands still while the replies to other keys arrive on its
// connection. So neither their number nor a slow link makes keys fail. The bytes in flight are limited
// to what the link carries in a short time, because other calls and the keepalive queue behind them.

package driftkv

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// inFlightMax is how many keys of one call are worked on at a time.
	inFlightMax = 256
	// The limit of the bytes in flight begins at the least. A key that is larger travels alone.
	inFlightBytesLeast = 256 << 10
	inFlightBytesMost  = 16 << 20
	// quickMax is the longest that a key may take and still raise that limit.
	quickMax = 500 * time.Millisecond
)

type batch struct {
	ctx        context.Context
	goroutines sync.WaitGroup
	quick      time.Duration
	// queue is held by the one worker that waits for room, so that a large key is not passed for ever.
	// It is a channel, because waiting for a mutex would stop the simulated clock of the tests.
	queue chan struct{}

	mutex             sync.Mutex
	hasRoom           sync.Cond
	bytes, bytesLimit int
	sessions          map[sessionKey]*session
	// progress says when a key last succeeded on each connection.
	progress map[sessionKey]*moment
}

// turn is the room that one key takes in its batch.
type turn struct {
	batch *batch
	bytes int
	// isLinkFast says that earlier keys were quick.
	isLinkFast bool
}

// each calls work for all keys, and returns the error of each. size says how many bytes a key is expected
// to move. If no key succeeds for a whole timeout, those that still wait are given up.
func (b *Bucket) each(ctx context.Context, keys []string, s *settings, size func(int) int, work func(int, call) error) []error {
	all, end := newBatch(ctx, s)
	defer end()
	failures := make([]error, len(keys))
	var turns, successes atomic.Int64
	var hopeless atomic.Pointer[Error]
	workOn := func(index int) error {
		turn := all.await(func() int { return size(index) })
		defer turn.leave(0)
		if other := hopeless.Load(); other != nil {
			unsent := *other
			unsent.MaybeApplied = false
			return &unsent
		}
		before, call := successes.Load(), b.call(ctx, keys[index], s)
		call.turn = turn
		err := work(index, call)
		if failure, ok := errors.AsType[*Error](err); !ok {
			successes.Add(1)
		} else if failure.cause != nil && successes.Load() == before {
			hopeless.Store(failure)
		}
		return err
	}
	var workers sync.WaitGroup
	for range min(len(keys), inFlightMax) {
		workers.Go(func() {
			for index := int(turns.Add(1) - 1); index < len(keys); index = int(turns.Add(1) - 1) {
				failures[index] = workOn(index)
			}
		})
	}
	workers.Wait()
	return failures
}

// newBatch also returns the function that ends all sessions. Nothing reads the caller's values afterwards.
func newBatch(ctx context.Context, s *settings) (*batch, func()) {
	ctx, cancel := context.WithCancel(ctx)
	b := &batch{
		queue: make(chan struct{}, 1),
		ctx:   ctx, quick: min(s.timeout/8, quickMax), bytesLimit: inFlightBytesLeast,
		sessions: map[sessionKey]*session{}, progress: map[sessionKey]*moment{},
	}
	b.hasRoom.L = &b.mutex
	return b, func() {
		cancel()
		b.goroutines.Wait()
	}
}

// await waits for room. It needs no context, because the keys that take the room end with theirs.
func (b *batch) await(size func() int) *turn {
	b.queue <- struct{}{}
	defer func() { <-b.queue }()
	b.mutex.Lock()
	defer b.mutex.Unlock()
	for b.bytes > 0 && b.bytes+size() > b.bytesLimit {
		b.hasRoom.Wait()
	}
	t := &turn{batch: b, bytes: size(), isLinkFast: b.bytesLimit > inFlightBytesLeast}
	b.bytes += t.bytes
	return t
}

func (b *batch) progressOf(a attempt) *moment {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	key := a.sessionKey()
	if b.progress[key] == nil {
		b.progress[key] = &moment{}
	}
	return b.progress[key]
}

// ended notes the outcome of an attempt, and returns how much of its time does not count against the key.
func (t *turn) ended(w allowance, began time.Time, failure *Error) time.Duration {
	if failure == nil {
		w.progress.setNow()
		if time.Since(began) <= t.batch.quick {
			t.leave(t.bytes)
		} else {
			t.leave(-t.bytes)
		}
		return 0
	}
	if failure.isAnswer() {
		// The link works, and a key that nodes refuse must not hold up the others.
		t.leave(0)
	}
	if failure.Code == ErrDeadlineExceeded || failure.Code == ErrQuorumNotReached {
		// The node has spent the time, and would do so again for as long as other keys succeed.
		return 0
	}
	return w.start(began).Sub(began)
}

// leave frees the room of the key if it still has any, and moves the limit by growth.
func (t *turn) leave(growth int) {
	if t.bytes == 0 {
		return
	}
	b := t.batch
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.bytes, t.bytes = b.bytes-t.bytes, 0
	b.bytesLimit = min(max(b.bytesLimit+growth, inFlightBytesLeast), inFlightBytesMost)
	b.hasRoom.Signal()
}
