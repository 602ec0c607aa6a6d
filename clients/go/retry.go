// This file repeats one request until it succeeds, its error is final, or its time is over.
//
// A write keeps its request id, and says is_retry as soon as one attempt has an unknown outcome.
// No attempt begins after the deadline. The MaybeApplied of an error speaks for all attempts.

package driftkv

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
)

const (
	pauseFirst = 10 * time.Millisecond
	pauseMax   = 500 * time.Millisecond
	// attemptShort is the least that an attempt is cut down to, to leave time for another.
	attemptShort = 250 * time.Millisecond
	// attemptLeast is the time that must be left for a further attempt to begin.
	attemptLeast = 5 * time.Millisecond
	// requestBytesMax is more than any node takes.
	requestBytesMax = 64 << 20
	// uploadBytesLeast is the size from which a request may take long to send.
	uploadBytesLeast = 64 << 10
)

// call is one request with all its attempts.
type call struct {
	target   target
	settings *settings
	deadline time.Time
	// payloadBytes is the size of what a write stores.
	payloadBytes  int
	needsNoBucket bool
	// turn is nil unless the request is part of a batch.
	turn *turn
}

// retry makes the attempts of a call with send. Its errors are of the type *Error.
func retry[Reply any](
	ctx context.Context, c *Client, call call, send func(context.Context, attempt) (Reply, *Error),
) (Reply, error) {
	var none Reply
	if err := call.check(); err != nil {
		return none, err
	}
	route := route{router: c.router, target: call.target}
	a := attempt{traceparent: traceparent(ctx, call.settings)}
	var reported *Error
	for left := time.Until(call.deadline); left > 0 && c.interruption(ctx) == nil; left = time.Until(call.deadline) {
		n, isHalved := route.next()
		a = a.on(n.connection)
		wait := left
		if isHalved {
			wait = half(left)
		}
		a.token, a.timeoutMs = c.credentials.token(), nodeTimeoutMs(wait)
		w := allowance{most: wait, ifSilent: half(left), isUpload: call.bytes() >= uploadBytesLeast}
		if call.turn != nil {
			// The node keeps to its timeout, so only the link can need more.
			w.most, w.progress = left, call.turn.batch.progressOf(a)
			w.isUpload = w.isUpload && !call.turn.isLinkFast
		}
		began := time.Now()
		reply, failure := try(ctx, a, w, send)
		if call.turn != nil {
			call.deadline = within(ctx, call.deadline.Add(call.turn.ended(w, began, failure)))
		}
		if failure == nil {
			c.router.answered(n, reply)
			return reply, nil
		}

		a.isRetry = a.isRetry || (failure.MaybeApplied && call.target.isWrite)
		isFinal := !failure.isRetriable()
		if failure.Code == ErrUnauthenticated && c.credentials.hasReplaced(a.token) {
			isFinal = false
		} else if failure.transport == codes.Unimplemented {
			// During an upgrade, another node may know the call.
			isFinal = !route.hasOthers || route.hasAskedAll
		}
		reported = worthReporting(reported, failure)
		reported.MaybeApplied = a.isRetry
		if isFinal {
			return none, reported
		}
		if ctx.Err() != context.Canceled {
			route.failed(failure)
			// A node that has waited in vain for another region may be perfectly well.
			if failure.Code != ErrDeadlineExceeded || !call.waitsForRegions() {
				c.judge(n, failure, wait, route.hasOthers)
			}
		}
		if !c.pause(ctx, jittered(pauseFirst, pauseMax, route.failures), call.deadline) {
			break
		}
	}
	failure := c.givenUp(ctx, reported)
	if reported == nil && call.target.isWrite && failure.cause == context.DeadlineExceeded {
		failure.Message = "the time was over before the write was sent, so nothing was written"
	}
	return none, failure
}

// worthReporting returns the latest failure, unless only the earlier one, which may be nil, is from a node.
func worthReporting(earlier, latest *Error) *Error {
	if earlier == nil || earlier.Code == ErrNoAnswer || latest.Code != ErrNoAnswer {
		return latest
	}
	return earlier
}

// half returns the part of the time left that an attempt gets if there may be another.
func half(left time.Duration) time.Duration {
	return min(left, max(left/2, attemptShort))
}

// deadline returns when a call that begins now must end.
func deadline(ctx context.Context, s *settings) time.Time {
	return within(ctx, time.Now().Add(s.timeout))
}

// within returns own, or the deadline of ctx if that is earlier.
func within(ctx context.Context, own time.Time) time.Time {
	if theirs, ok := ctx.Deadline(); ok && theirs.Before(own) {
		return theirs
	}
	return own
}

func (c call) check() error {
	if c.target.bucket == "" && !c.needsNoBucket {
		return invalid(`the name of the bucket is empty; name one, such as "default"`)
	}
	if !utf8.ValidString(c.target.bucket) {
		return invalid("the name of the bucket %q is not UTF-8", c.target.bucket)
	}
	if size := c.bytes(); size > requestBytesMax {
		return &Error{Code: ErrTooLarge, Message: fmt.Sprintf("the request has %d bytes, and no node takes more than %d", size, requestBytesMax)}
	}
	return c.settings.check()
}

func (c call) waitsForRegions() bool {
	return c.target.isWrite && len(c.settings.waitFor) > 0
}

func (c call) bytes() int {
	return len(c.target.bucket) + len(c.target.key) + c.payloadBytes
}

// interruption returns why a call must end although it may have time left, or nil.
func (c *Client) interruption(ctx context.Context) error {
	if c.life.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}

// pause waits, and reports whether another attempt may begin. It does not wait in vain.
func (c *Client) pause(ctx context.Context, length time.Duration, deadline time.Time) bool {
	if time.Until(deadline) <= length+attemptLeast {
		return false
	}
	select {
	case <-time.After(length):
		return time.Until(deadline) > attemptLeast
	case <-ctx.Done():
	case <-c.life.Done():
	}
	return false
}

// givenUp returns the error of a call that was interrupted or has no time left. last may be nil.
func (c *Client) givenUp(ctx context.Context, last *Error) *Error {
	cause := c.interruption(ctx)
	if cause == nil {
		cause = context.DeadlineExceeded
	}
	if last == nil {
		last = &Error{Message: cause.Error()}
	}
	if cause == ErrClosed && last.Code == ErrNoAnswer {
		last.Message = "the client is closed"
	}
	last.cause = cause
	return last
}

// route chooses the nodes for the attempts of one request. The first retry goes to the same node,
// where a repeated write is recognised best, unless that node is silent or cannot be reached.
type route struct {
	router   *router
	target   target
	current  *node
	isStay   bool
	failures int
	// asked has the addresses that have failed since the route last began anew.
	asked       []string
	hasAskedAll bool
	// hasOthers says whether there was a choice when current was chosen.
	hasOthers bool
	// hasMetSilence makes later attempts tell the node how little time they have. Its own account of
	// what was missing then arrives before they end.
	hasMetSilence bool
}

// next returns the node to ask now, and whether half of the time should be saved for another attempt.
func (r *route) next() (*node, bool) {
	// Order: a node that is found between the two questions must not be missed by both.
	isDiscovering := r.router.isDiscovering()
	var room [candidatesEnough]*node
	candidates := r.router.candidates(room[:0], r.target)
	if !r.isStay {
		index := slices.IndexFunc(candidates, func(n *node) bool { return !slices.Contains(r.asked, n.address) })
		if index < 0 {
			index, r.asked, r.hasAskedAll = 0, r.asked[:0], true
		}
		r.current = candidates[index]
	}
	r.hasOthers = len(candidates) > 1 || candidates[0].address != r.current.address
	return r.current, r.hasOthers || isDiscovering || r.hasMetSilence
}

func (r *route) failed(failure *Error) {
	r.failures++
	r.asked = append(r.asked, r.current.address)
	isSilent := failure.hasExpired() || failure.Code == ErrDeadlineExceeded
	r.isStay = r.failures == 1 && !isSilent && !failure.wasUnsent
	r.hasMetSilence = r.hasMetSilence || (failure.silence.isTotal && !failure.wasUnsent)
}

// jittered returns the pause after so many failures. Its longest length doubles from first to
// most, and it is between half of that and all of it, so that clients do not return together.
func jittered(first, most time.Duration, failures int) time.Duration {
	longest := min(first<<min(max(failures-1, 0), 16), most)
	return longest/2 + rand.N(longest/2+1)
}

// nodeTimeoutMs returns the timeout for a node if this side waits so long. It is a little shorter,
// so that the node's own account of what was missing arrives in time.
func nodeTimeoutMs(wait time.Duration) uint32 {
	grace := min(wait/10, 50*time.Millisecond)
	return uint32(min(max((wait-grace).Milliseconds(), 1), math.MaxUint32))
}

func newRequestID() []byte {
	id := make([]byte, 16)
	cryptorand.Read(id)
	return id
}
