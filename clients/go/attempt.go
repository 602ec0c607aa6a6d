// This file makes one attempt of a request, and ends it early if its connection is silent.

package driftkv

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	pb "driftkv.io/driftkv/driftkvv1"
)

// attempt says where one attempt of a request goes, and what it tells the node about itself.
type attempt struct {
	conn *connection
	// generation is that of the connection when the attempt began.
	generation         int64
	token, traceparent string
	isRetry            bool
	timeoutMs          uint32
}

// allowance says how long an attempt may wait.
type allowance struct {
	most, ifSilent time.Duration
	// isUpload says that the request may take long to send, and no reply can come meanwhile.
	isUpload bool
	// progress makes the time begin anew whenever it is set. It is nil outside a batch.
	progress *moment
}

// silence describes an attempt whose time ran out.
type silence struct {
	// since is when the time began, and length is how much of it the attempt had.
	since  time.Time
	length time.Duration
	// isTotal says that the whole connection was silent.
	isTotal bool
}

// start returns when the time began for an attempt that began then.
func (w allowance) start(began time.Time) time.Time {
	if w.progress != nil {
		if last := w.progress.get(); last.After(began) {
			return last
		}
	}
	return began
}

// try makes one attempt with send.
func try[Reply any](
	ctx context.Context, a attempt, w allowance, send func(context.Context, attempt) (Reply, *Error),
) (Reply, *Error) {
	began := time.Now()
	var cancel context.CancelFunc
	if w.progress == nil {
		ctx, cancel = context.WithTimeout(ctx, w.most)
	} else {
		ctx, cancel = context.WithCancel(ctx)
	}
	defer cancel()
	var guard *guard
	if w.ifSilent < w.most || w.progress != nil {
		guard = newGuard(ctx, cancel, a, w, began)
		defer guard.stop()
	}
	reply, failure := send(ctx, a)
	if failure == nil || !failure.hasExpired() {
		return reply, failure
	}
	failure.silence = silence{since: w.start(began), length: w.most}
	if guard != nil && guard.hasCut.Load() {
		failure.silence.length, failure.silence.isTotal = w.ifSilent, true
	} else {
		failure.silence.isTotal = a.isSilent(w.most)
	}
	// gRPC would say that the call was cancelled.
	if guard != nil && guard.hasEnded.Load() {
		missing := "reply"
		if failure.wasUnsent {
			missing = "connection"
		}
		failure.Message = fmt.Sprintf("%s: no %s within %v", a.conn.address, missing, failure.silence.length.Round(time.Millisecond))
	}
	return reply, failure
}

// isSilent judges the connection of an attempt that has waited so long. Only the later half counts,
// because the last replies to other calls may have come just after the attempt began.
func (a attempt) isSilent(waited time.Duration) bool {
	return a.conn.redialer.generation.Load() != a.generation || a.conn.isQuietSince(time.Now().Add(-waited/2))
}

// guard ends an attempt at the times that its context cannot know.
type guard struct {
	// timer ends the attempt, and probeTimer first tells a slow node from a silent connection.
	timer, probeTimer *time.Timer
	// hasCut says that the reason was a silent connection.
	hasEnded, hasCut atomic.Bool
}

func newGuard(ctx context.Context, cancel context.CancelFunc, a attempt, w allowance, began time.Time) *guard {
	g := &guard{}
	var isAlive atomic.Bool
	g.timer = time.AfterFunc(w.ifSilent, func() {
		for waited := time.Since(w.start(began)); waited < w.most; waited = time.Since(w.start(began)) {
			next := min(w.most-waited, w.ifSilent)
			if waited < w.ifSilent {
				next = w.ifSilent - waited
			} else if !isAlive.Load() && a.isSilent(w.ifSilent) {
				g.hasCut.Store(true)
				break
			}
			if !sleep(ctx, next) {
				return
			}
		}
		g.hasEnded.Store(true)
		cancel()
	})
	if w.isUpload {
		// A slow link looks like a silent one, unless something small goes ahead.
		isAnswered := a.conn.probe(ctx)
		go func() { isAlive.Store(isAnswered()) }()
	}
	g.probeTimer = time.AfterFunc(w.ifSilent/2, func() {
		if w.ifSilent < w.most && a.conn.probe(ctx)() {
			isAlive.Store(true)
		}
	})
	return g
}

func (g *guard) stop() {
	g.timer.Stop()
	g.probeTimer.Stop()
}

// on returns the attempt as it goes to conn now.
func (a attempt) on(conn *connection) attempt {
	a.conn, a.generation = conn, conn.redialer.generation.Load()
	return a
}

func (a attempt) options(s *settings) *pb.Options {
	return &pb.Options{R: uint32(s.r), W: uint32(s.w), TimeoutMs: a.timeoutMs}
}

// outgoing returns ctx with our metadata alone. What the caller's context has is meant for other services.
func (a attempt) outgoing(ctx context.Context) context.Context {
	var md metadata.MD
	if a.token != "" || a.traceparent != "" {
		md = metadata.MD{}
	}
	if a.token != "" {
		md["authorization"] = []string{"Bearer " + a.token}
	}
	if a.traceparent != "" {
		md["traceparent"] = []string{a.traceparent}
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// unary makes one attempt with a method of the node's stub.
func unary[Request, Reply any](
	ctx context.Context, a attempt, method func(context.Context, Request, ...grpc.CallOption) (Reply, error), request Request,
) (Reply, *Error) {
	var seen struct {
		trailer metadata.MD
		peer    peer.Peer
	}
	reply, err := method(a.outgoing(ctx), request, grpc.Trailer(&seen.trailer), grpc.Peer(&seen.peer))
	var failure *Error
	if err != nil {
		// gRPC names a peer only if the call got a stream, and nothing is sent without one.
		failure = fromStatus(a.conn.address, err, seen.trailer, seen.peer.Addr != nil)
	}
	if failure == nil || failure.isAnswer() {
		a.conn.heard.setNow()
	}
	return reply, failure
}

// traceparent returns the W3C name of the span that a call is part of, or nothing.
func traceparent(ctx context.Context, s *settings) string {
	if s.traceparent != "" {
		return s.traceparent
	}
	span := trace.SpanContextFromContext(ctx)
	if !span.IsValid() {
		return ""
	}
	return "00-" + span.TraceID().String() + "-" + span.SpanID().String() + "-" + span.TraceFlags().String()
}
