// This file repeats Kv.Watch with the last bookmark, at whichever node answers.
//
// A watch runs in the goroutine of its loop, and asks for the next state only when that is wanted.
// Its failures are not held against a node, because a proxy may end calls just for being long.

package driftkv

import (
	"context"
	"iter"
	"math"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"

	pb "driftkv.io/driftkv/driftkvv1"
)

const (
	watchWait = 30 * time.Second
	// A call that breaks after more than cutLeast may have been cut by a proxy.
	cutLeast = 2 * time.Second
	// watchTimeoutMax is the longest timeout that fits into a request.
	watchTimeoutMax = math.MaxUint32 * time.Millisecond
)

// Watch yields what [Bucket.Siblings] returns, at once and after each change. States in between may be
// skipped, so a slow loop gets the newest one. The nodes must run 0.4.0 or later.
//
// The first state must come within the timeout. After it, the watch goes on through restarts, outages and
// rotated tokens. It ends without an error when you leave the loop or ctx ends, except that a deadline
// before the first state is an error. An error, such as [ErrClosed], is the last thing that the loop gets.
func (b *Bucket) Watch(ctx context.Context, key string, options ...Option) iter.Seq2[Siblings, error] {
	call := b.call(ctx, key, b.settings.with(options))
	return watch(ctx, b.client, call, func(reply *pb.WatchReply) Siblings { return siblingsOf(reply.GetGet()) })
}

func watchMap[State any](ctx context.Context, m *Map, view func(Entries) State) iter.Seq2[State, error] {
	return watch(ctx, m.bucket.client, m.call(ctx), func(reply *pb.WatchReply) State { return view(entriesOf(reply.GetMap())) })
}

func watch[State any](ctx context.Context, c *Client, call call, view func(*pb.WatchReply) State) iter.Seq2[State, error] {
	return func(yield func(State, error) bool) {
		// A node would shorten its wait for the deadline of ctx, and be asked again and again just before it.
		calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		defer context.AfterFunc(c.life, cancel)()
		w := watcher{client: c, call: call, route: route{router: c.router, target: call.target}, calls: calls, nextWait: watchWait}
		w.call.deadline, w.timeout = deadline(ctx, call.settings), min(call.settings.timeout, watchTimeoutMax)
		defer func() { c.watches.release(w.conn) }()
		for {
			reply, err := w.next(ctx)
			if err == nil {
				if !yield(view(reply), nil) {
					return
				}
				continue
			}
			if isOver := ctx.Err() == context.Canceled || (ctx.Err() != nil && w.hasState); !isOver {
				var none State
				yield(none, err)
			}
			return
		}
	}
}

type watcher struct {
	client *Client
	// call has the deadline of the first state.
	call    call
	timeout time.Duration
	// calls ends with the context of the watch and with the client, but has no deadline.
	calls context.Context
	// route lasts as long as the watch, which so stays away from the nodes that have failed it.
	route    route
	conn     *watchConnection
	bookmark []byte
	hasState bool
	// nextWait is how long the next call lets the node wait.
	nextWait time.Duration
	// refusedSince is when nodes began to refuse the token or the call. It is zero while they do not.
	refusedSince time.Time
}

// next returns the next state.
func (w *watcher) next(ctx context.Context) (*pb.WatchReply, error) {
	if err := w.call.check(); err != nil {
		return nil, err
	}
	var reported *Error
	for w.client.interruption(ctx) == nil {
		isHalved, err := w.connect()
		if err != nil {
			return nil, err
		}
		began := time.Now()
		a := attempt{token: w.client.credentials.token(), traceparent: traceparent(ctx, w.call.settings)}
		reply, failure := w.ask(a.on(w.conn.connection), isHalved)
		if w.hasState {
			w.nextWait = waitAfter(w.nextWait, time.Since(began), failure)
		}
		if failure == nil {
			isNew := reply.IsChanged || len(w.bookmark) == 0
			w.bookmark, w.hasState, w.refusedSince, reported = reply.Bookmark, true, time.Time{}, nil
			w.route.failures, w.route.isStay = 0, false
			if isNew {
				return reply, nil
			}
			// A node that does not wait must not make us spin.
			sleep(w.calls, askFirst-time.Since(began))
			continue
		}
		if w.calls.Err() != nil {
			break
		}
		if w.isFinal(failure, began) {
			return nil, failure
		}
		// Advice to upgrade says more than a node that cannot be reached.
		if reported == nil || reported.transport != codes.Unimplemented || failure.isAnswer() {
			reported = worthReporting(reported, failure)
		}
		w.route.failed(failure)
		pause := jittered(pauseFirst, pauseMax, w.route.failures)
		if w.hasState {
			sleep(w.calls, pause)
		} else if !w.client.pause(ctx, pause, w.call.deadline) {
			break
		}
	}
	return nil, w.client.givenUp(ctx, reported)
}

// connect chooses the node, and reports what route.next does.
func (w *watcher) connect() (isHalved bool, err error) {
	n, isHalved := w.route.next()
	if pool := &w.client.watches; w.conn == nil || w.conn.address != n.address {
		pool.release(w.conn)
		w.conn, err = pool.take(n.address, w.client.router.dialer)
	}
	return isHalved, err
}

// ask makes one call, and dials anew if its connection is of no use.
func (w *watcher) ask(a attempt, isHalved bool) (*pb.WatchReply, *Error) {
	// Only watches with the same timeout can share their reads on the node.
	a.timeoutMs = uint32(max(w.timeout.Milliseconds(), 1))
	request := &pb.WatchRequest{
		Get: w.call.getRequest(a), IsMap: w.call.target.isMap, Since: w.bookmark, WaitMs: uint32(w.nextWait.Milliseconds()),
	}
	send := func(ctx context.Context, a attempt) (*pb.WatchReply, *Error) {
		return unary(ctx, a, a.conn.kv.Watch, request)
	}
	var reply *pb.WatchReply
	var failure *Error
	if w.hasState {
		reply, failure = w.wait(a, send)
	} else {
		left := time.Until(w.call.deadline)
		allowed := allowance{most: left, ifSilent: half(left)}
		if isHalved {
			allowed.most = allowed.ifSilent
		}
		reply, failure = try(w.calls, a, allowed, send)
	}
	if failure == nil || w.calls.Err() != nil {
		return reply, failure
	}
	failure.MaybeApplied = false
	switch {
	case failure.transport == codes.Unimplemented:
		failure.Message = a.conn.address + " does not know Kv.Watch; watching needs an upgrade of the nodes to 0.4.0"
	case failure.silence.isTotal && failure.silence.length >= attemptShort:
		a.conn.redial(failure.silence.since, !failure.wasUnsent)
	case failure.wasUnsent:
		a.conn.redialIfStuck()
	}
	return nil, failure
}

// wait makes a call that may be silent for long. The keepalive finds a connection that dies meanwhile,
// but one that does not open gets only half of the timeout.
func (w *watcher) wait(a attempt, send func(context.Context, attempt) (*pb.WatchReply, *Error)) (*pb.WatchReply, *Error) {
	ctx, cancel := context.WithCancel(w.calls)
	defer cancel()
	began := time.Now()
	timer := time.AfterFunc(half(w.timeout), func() {
		if a.conn.channel.GetState() == connectivity.Connecting && a.conn.isQuietSince(began) {
			cancel()
		}
	})
	defer timer.Stop()
	reply, failure := try(ctx, a, allowance{most: w.nextWait + w.timeout, ifSilent: w.nextWait + w.timeout}, send)
	if failure != nil && failure.hasExpired() && failure.wasUnsent {
		failure.silence.isTotal = true
	}
	return reply, failure
}

// waitAfter returns the wait that follows a call with this wait. Some changes show only at the end of a
// wait, such as a delete that was reaped, so one wait must end before a proxy cuts it.
func waitAfter(wait, lasted time.Duration, failure *Error) time.Duration {
	if failure == nil {
		return watchWait
	}
	wasGivenUp := failure.hasExpired() && lasted >= wait
	if failure.isAnswer() || failure.wasUnsent || wasGivenUp || lasted <= cutLeast {
		return wait
	}
	return min(lasted/2, watchWait)
}

// isFinal reports whether a failure of the call that began then ends the watch.
func (w *watcher) isFinal(failure *Error, began time.Time) bool {
	// A call that has waited so long was accepted at first.
	if time.Since(began) >= w.timeout {
		w.refusedSince = time.Time{}
	}
	if w.hasState && failure.transport == codes.Unimplemented {
		// Envoy answers so while it has no route, and the nodes behind it have shown that they can watch.
		return false
	}
	if failure.Code == ErrUnauthenticated || failure.transport == codes.Unimplemented {
		// Nodes learn of a new token one by one, and are upgraded one by one.
		if w.refusedSince.IsZero() {
			w.refusedSince = time.Now()
		}
		return time.Since(w.refusedSince) >= w.timeout
	}
	if failure.isAnswer() {
		w.refusedSince = time.Time{}
	}
	if failure.Code == ErrBadContext && len(w.bookmark) > 0 {
		// The address leads to a new cluster.
		w.bookmark = nil
		return false
	}
	return !failure.isRetriable()
}
