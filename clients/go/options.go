// This file has the options of clients, handles and calls. A call's own choice comes first, then
// its handle's, then the client's. What none of them sets is left to the cluster.

package driftkv

import (
	"math"
	"slices"
	"strings"
	"time"

	pb "driftkv.io/driftkv/driftkvv1"
)

// DefaultTimeout is how long a call may take with all its attempts, unless [WithTimeout] is given.
const DefaultTimeout = 5 * time.Second

// Forever is the time to live of what never expires, whatever the default of the bucket is.
const Forever time.Duration = math.MaxInt64

// ReadMode says how new the result of a read must be.
type ReadMode int32

const (
	// Eventual answers once R replicas have. Under a leader, any node answers from its own disk.
	// It is the default.
	Eventual = ReadMode(pb.ReadMode_READ_MODE_EVENTUAL)
	// Monotonic asks a majority, and repairs it before it answers. Under a leader it is linearizable.
	Monotonic = ReadMode(pb.ReadMode_READ_MODE_MONOTONIC)
	// Linearizable returns the newest value. Only a cluster with a leader accepts it.
	Linearizable = ReadMode(pb.ReadMode_READ_MODE_LINEARIZABLE)
)

// ClientOption is an option of [Connect]. Each [Option] is one too, and then holds for all calls.
type ClientOption interface {
	configure(*config)
}

type config struct {
	folder     *string
	zone       string
	isUnrouted bool
	defaults   settings
	dialer     dialer
}

type clientOption func(*config)

func (o clientOption) configure(c *config) { o(c) }

// WithCredentials names the folder with the files ca.crt and token, such as a user's mounted
// Secret. The client then speaks TLS, and follows changes of these files.
func WithCredentials(folder string) ClientOption {
	return clientOption(func(c *config) { c.folder = &folder })
}

// WithZone names the zone whose nodes the client prefers. The default is $DRIFTKV_ZONE.
func WithZone(zone string) ClientOption {
	return clientOption(func(c *config) { c.zone = zone })
}

// WithoutRouting makes the client use only the addresses that it was given.
func WithoutRouting() ClientOption {
	return clientOption(func(c *config) { c.isUnrouted = true })
}

// Option is an option of a call, or of all calls of a handle or client. A call ignores the options
// that do not concern it, and fails with [ErrInvalidArgument] if one has an impossible value.
type Option func(*settings)

func (o Option) configure(c *config) { o(&c.defaults) }

type settings struct {
	r, w        int
	waitFor     []string
	mode        ReadMode
	timeout     time.Duration
	ttl         time.Duration
	hasTTL      bool
	traceparent string
	merge       func(values [][]byte) ([]byte, error)
}

// WithR sets how many replicas are read. Zero is the default of the bucket or of the cluster.
func WithR(replicas int) Option {
	return func(s *settings) { s.r = replicas }
}

// WithW sets how many replicas must have a write on disk. Zero is the default of the bucket or of
// the cluster.
func WithW(replicas int) Option {
	return func(s *settings) { s.w = replicas }
}

// WithWaitFor makes a write return only when these other regions have it too. Without arguments, it
// waits for none. A region that does not share the bucket is [ErrInvalidArgument], and nothing is
// written. If the time runs out, the error matches [ErrDeadlineExceeded] and [ErrMaybeApplied].
// What was written then stays, and reaches the regions later.
func WithWaitFor(regions ...string) Option {
	regions = slices.Clone(regions)
	return func(s *settings) { s.waitFor = regions }
}

// WithReadMode sets how new the result of a read must be. Listings ignore it.
func WithReadMode(mode ReadMode) Option {
	return func(s *settings) { s.mode = mode }
}

// WithTimeout sets how long a call may take with all its attempts. In a listing it holds for each
// page, and in a watch for the first state. In a call with many keys it holds for each key, and does not
// run while the replies to others arrive. An earlier deadline of the context comes first.
func WithTimeout(timeout time.Duration) Option {
	return func(s *settings) { s.timeout = timeout }
}

// WithTTL sets how long the values and fields that are written live, and the counters that begin.
// It must be at least a millisecond, or [Forever]. Without it, the default of the bucket or of the
// cluster holds, and [Bucket.Update] keeps the expiry that it read.
func WithTTL(ttl time.Duration) Option {
	return func(s *settings) { s.ttl, s.hasTTL = ttl, true }
}

// WithMerge tells [Bucket.Get], [Bucket.GetMany], [Bucket.Items] and [Bucket.Update] how to make one
// value of siblings. merge gets all of them, also equal ones, and its result must not depend on
// their order. Only Update writes it back.
func WithMerge(merge func(values [][]byte) ([]byte, error)) Option {
	return func(s *settings) { s.merge = merge }
}

// WithTraceparent makes requests part of the span that this W3C traceparent names. Without it, they
// are part of the OpenTelemetry span of their context, if that has one.
func WithTraceparent(traceparent string) Option {
	return func(s *settings) { s.traceparent = traceparent }
}

// with returns settings that also have these options. Settings never change once they are shared.
func (s *settings) with(options []Option) *settings {
	if len(options) == 0 {
		return s
	}
	changed := *s
	for _, option := range options {
		option(&changed)
	}
	return &changed
}

func (s *settings) check() error {
	switch {
	case s.r < 0 || s.w < 0 || s.r > math.MaxInt32 || s.w > math.MaxInt32:
		return invalid("R is %d and W is %d; they count replicas", s.r, s.w)
	case s.timeout <= 0:
		return invalid("the timeout is %v; it must be positive", s.timeout)
	case s.hasTTL && s.ttl < time.Millisecond:
		return invalid("the time to live is %v; it must be at least a millisecond, or driftkv.Forever; "+
			"a bare number counts nanoseconds, so multiply it by a unit such as time.Second", s.ttl)
	case slices.ContainsFunc(s.waitFor, func(name string) bool { return name == "" || !isVisibleASCII(name) }):
		return invalid("the regions to wait for are %q; each must be the name of a region", s.waitFor)
	case !isVisibleASCII(s.traceparent):
		return invalid("%q is not a traceparent", s.traceparent)
	}
	return nil
}

// ttlMs returns the time to live on the wire. It is rounded up, and 0 means for ever.
func (s *settings) ttlMs() *uint64 {
	switch {
	case !s.hasTTL:
		return nil
	case s.ttl == Forever:
		return new(uint64(0))
	}
	return new(uint64((s.ttl-1)/time.Millisecond + 1))
}

func isVisibleASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}
