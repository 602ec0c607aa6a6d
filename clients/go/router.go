// This file keeps the ring current, and finds out which of the nodes' own addresses can be used.
//
// All of that happens in the background, so no request waits for it. An own address is used only
// while the connection lasts on which the right node of the right cluster has answered.

package driftkv

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"

	pb "driftkv.io/driftkv/driftkvv1"
)

const (
	// candidatesEnough bounds the work for each request in a large cluster.
	candidatesEnough = 8
	ringTimeout      = 2 * time.Second
	// The pauses between two questions in the background grow from askFirst to askMax. They grow to
	// askRarely if an answer is not to be expected.
	askFirst  = 100 * time.Millisecond
	askMax    = 5 * time.Second
	askRarely = 30 * time.Second
	// drainTime is how long the requests on a connection may go on when it is no longer chosen.
	drainTime = 10 * time.Second
)

type router struct {
	given  []*node
	zone   string
	dialer dialer
	// ring is nil until a node has sent one.
	ring atomic.Pointer[ring]
	// expectsRing is false without routing, and with nodes that have no ring to give.
	expectsRing atomic.Bool
	// stale asks for a new ring. It carries a node that is known to have one, or nil.
	stale      chan *node
	goroutines group
}

// member is a node of the ring, at its own address.
type member struct {
	identity
	// usable is nil unless the address is known to lead to this node.
	usable atomic.Pointer[node]
	// awaitsProbe is true until the first probe of the address has ended.
	awaitsProbe atomic.Bool
	forget      context.CancelFunc
}

type identity struct{ clusterID, name, address string }

func newRouter(addresses []string, zone string, dialer dialer) (*router, error) {
	r := &router{zone: zone, dialer: dialer, stale: make(chan *node, 1)}
	for _, address := range addresses {
		conn, err := dialer.dial(address)
		if err != nil {
			r.close()
			return nil, err
		}
		r.given = append(r.given, &node{connection: conn})
	}
	return r, nil
}

// start begins to follow the ring, until life ends.
func (r *router) start(life context.Context) {
	r.expectsRing.Store(true)
	r.goroutines.start(func() { r.follow(life) })
}

// close waits for the goroutines, so their life must have ended.
func (r *router) close() {
	for _, n := range r.given {
		n.close()
	}
	r.goroutines.close()
}

// candidates appends the nodes that a request may go to, the best one first. There is at least one.
func (r *router) candidates(nodes []*node, t target) []*node {
	ring := r.ring.Load()
	if ring != nil {
		nodes = ring.appendBest(nodes, t)
	}
	for _, n := range r.given {
		if !n.hasFailed.Load() {
			nodes = appendNew(nodes, n)
		}
	}
	if ring != nil {
		nodes = appendUsable(nodes, ring.members...)
	}
	for _, n := range r.given {
		nodes = appendNew(nodes, n)
	}
	return nodes
}

// isDiscovering reports whether the ring is still expected, or the first probe of one of its nodes.
func (r *router) isDiscovering() bool {
	if ring := r.ring.Load(); ring != nil {
		return slices.ContainsFunc(ring.members, func(m *member) bool { return m.awaitsProbe.Load() })
	}
	return r.expectsRing.Load()
}

// answered notes that n has sent this reply.
func (r *router) answered(n *node, reply any) {
	n.answered()
	if reply, ok := reply.(interface{ GetLayoutVersion() uint64 }); ok {
		var known uint64
		if ring := r.ring.Load(); ring != nil {
			known = ring.version
		}
		if reply.GetLayoutVersion() > known {
			r.refresh(n)
		}
	}
}

// failed notes that n has failed a request, which may mean that the layout has changed.
func (r *router) failed(n *node) {
	n.failed()
	r.refresh(nil)
}

func (r *router) refresh(from *node) {
	select {
	case r.stale <- from:
	default:
	}
}

// follow fetches the ring, and again whenever it may be stale.
func (r *router) follow(life context.Context) {
	var hint *node
	for failures := 0; ; {
		var again <-chan time.Time
		if err := r.fetch(life, hint); err == nil {
			failures = 0
		} else if failures++; err.transport == codes.Unimplemented {
			r.expectsRing.Store(false)
			again = time.After(askRarely)
		} else {
			again = time.After(jittered(askFirst, askMax, failures))
		}
		if !sleep(life, jittered(askFirst, time.Second, failures)) {
			return
		}
		select {
		case hint = <-r.stale:
		case <-again:
			hint = nil
		case <-life.Done():
			return
		}
	}
}

// fetch asks one node after the other for the ring, beginning with hint if there is one.
func (r *router) fetch(life context.Context, hint *node) (failure *Error) {
	var nodes []*node
	if hint != nil {
		nodes = append(nodes, hint)
	}
	for _, n := range r.candidates(nodes, target{}) {
		var reply *pb.RingReply
		if reply, failure = r.ask(life, n); failure != nil {
			if failure.isRetriable() {
				n.failed()
			}
			continue
		}
		// Only a given address says which cluster is meant.
		known := r.ring.Load()
		isSame := known != nil && known.clusterID == string(reply.ClusterId)
		if !isSound(reply) || (!isSame && !slices.Contains(r.given, n)) {
			failure = invalid("%s has sent a ring that cannot be used", n.address)
			continue
		}
		if !isSame || reply.Version > known.version {
			r.adopt(life, reply)
		}
		return nil
	}
	return failure
}

func (r *router) ask(ctx context.Context, n *node) (*pb.RingReply, *Error) {
	ctx, cancel := context.WithTimeout(ctx, ringTimeout)
	defer cancel()
	return unary(ctx, attempt{conn: n.connection, token: r.dialer.credentials.token()}, n.kv.GetRing, &pb.RingRequest{})
}

// adopt replaces the ring. The members that stay keep their connections.
func (r *router) adopt(life context.Context, reply *pb.RingReply) {
	former := map[identity]*member{}
	if known := r.ring.Load(); known != nil {
		for _, m := range known.members {
			former[m.identity] = m
		}
	}
	members := make([]*member, len(reply.Nodes))
	for index, node := range reply.Nodes {
		id := identity{string(reply.ClusterId), node.Name, node.Address}
		if members[index] = former[id]; members[index] == nil {
			members[index] = r.meet(life, id)
		}
		delete(former, id)
	}
	r.ring.Store(newRing(reply, members, r.zone))
	for _, m := range former {
		m.forget()
	}
}

func (r *router) meet(life context.Context, id identity) *member {
	membership, forget := context.WithCancel(life)
	m := &member{identity: id, forget: forget}
	if isAddress(id.address) {
		m.awaitsProbe.Store(true)
		r.goroutines.start(func() { r.track(life, membership, m) })
	}
	return m
}

// track makes m usable whenever it has answered at its address, until its membership ends.
func (r *router) track(life, membership context.Context, m *member) {
	failures, pauseMost := 0, askRarely
	defer m.awaitsProbe.Store(false)
	pause := func() bool {
		m.awaitsProbe.Store(false)
		failures++
		return sleep(membership, jittered(askFirst, pauseMost, failures))
	}
	for {
		conn, err := r.dialer.dial(m.address)
		if err != nil {
			return
		}
		n := &node{connection: conn}
		var drain time.Duration
		for r.isAt(membership, m, n) {
			began := time.Now()
			m.use(membership, n)
			// A node that answers here but soon fails requests again is avoided for longer each time.
			if time.Since(began) > askMax {
				failures = 0
			}
			drain, pauseMost = drainTime, askMax
			pause()
		}
		// An open connection would dial a dead address again and again.
		if !r.goroutines.start(func() { sleep(life, drain); n.close() }) {
			n.close()
		}
		if !pause() {
			return
		}
	}
}

// isAt reports whether m answers on n. It waits for a connection that is slow to open.
func (r *router) isAt(ctx context.Context, m *member, n *node) bool {
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < connectTimeout; {
		reply, failure := r.ask(ctx, n)
		if failure == nil || !failure.wasUnsent || !failure.hasExpired() {
			return failure == nil && string(reply.ClusterId) == m.clusterID && reply.AnsweredBy == m.name && !reply.IsCutOff
		}
		// Requests no longer save time for this node. Its pod may have a new address by now.
		m.awaitsProbe.Store(false)
		n.redialer.refresh()
	}
	return false
}

// use offers n to requests until one of them fails or the connection is lost.
func (m *member) use(ctx context.Context, n *node) {
	ctx, alarm := context.WithCancel(ctx)
	defer alarm()
	// Order: the alarm is set before the failure is cleared, or a failure between the two would be missed.
	n.alarm.Store(&alarm)
	n.answered()
	m.usable.Store(n)
	m.awaitsProbe.Store(false)
	n.channel.WaitForStateChange(ctx, connectivity.Ready)
	m.usable.Store(nil)
}
