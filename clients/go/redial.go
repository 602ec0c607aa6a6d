// This file tells gRPC what to dial for one address, and makes it dial anew.
//
// gRPC's pick_first tries the addresses that it is given 250 ms apart (RFC 8305), and keeps the first
// that ends its handshake. It takes the same address with other attributes for a new one, and it closes
// the connection to one that was withdrawn when its calls have ended. So a round lists all addresses of
// the name under its number. Adding a round races a new attempt to connect against those under way, and
// withdrawing the older rounds replaces an open connection.
//
// gRPC's own scheme dns can do neither. It also keeps an address for 30 s after its pod has gone.

package driftkv

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
)

const (
	// roundsMax bounds the attempts to connect to one address at a time.
	roundsMax = 3
	// stuckTime is how long an attempt to connect may hang, after others were refused, before a new one joins it.
	stuckTime = 2 * time.Second
)

// redialer is the resolver of one connection, and its own builder.
type redialer struct {
	host, port string
	lookUp     func(ctx context.Context, host string) ([]string, error)
	// stale asks for a lookup.
	stale      chan struct{}
	stop       context.CancelFunc
	goroutines sync.WaitGroup
	// failed is when gRPC last failed to connect, or lost the connection.
	failed moment
	// generation counts the open connections that were replaced.
	generation atomic.Int64

	mutex sync.Mutex
	// channel is nil until the connection is first used.
	channel resolver.ClientConn
	ips     []string
	// rounds has the newest first.
	rounds     []int
	roundBegan time.Time
}

type roundKey struct{}

// redial dials anew, because an attempt that began then has found the connection silent.
// Many attempts find that at once, and only the first one counts.
func (c *connection) redial(began time.Time, wasSent bool) {
	r := &c.redialer
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.roundBegan.After(began) {
		return
	}
	if c.channel.GetState() != connectivity.Ready {
		if time.Since(r.roundBegan) >= attemptShort {
			// The oldest rounds stay, because they may be slow and about to succeed.
			r.beginRound(r.rounds[max(len(r.rounds)-roundsMax+1, 0):])
		}
	} else if wasSent {
		// Order: a session of the new generation must not open on the old connection.
		r.beginRound(nil)
		r.generation.Add(1)
	}
}

// redialIfStuck is for an attempt that gRPC has refused at once. gRPC does that from a failure to connect
// until the next success, even while its next attempt hangs.
func (c *connection) redialIfStuck() {
	if then := time.Now().Add(-stuckTime); c.redialer.failed.get().Before(then) {
		c.redial(then, false)
	}
}

func (r *redialer) prepare(address string, lookUp func(context.Context, string) ([]string, error)) {
	// The address has passed isAddress.
	r.host, r.port, _ = net.SplitHostPort(address)
	r.lookUp, r.stale, r.rounds = lookUp, make(chan struct{}, 1), []int{0}
}

// Scheme implements resolver.Builder.
func (*redialer) Scheme() string { return "driftkv" }

// Build implements resolver.Builder. gRPC calls it once, because the connection has no idle timeout.
func (r *redialer) Build(_ resolver.Target, channel resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	ctx, stop := context.WithCancel(context.Background())
	r.channel, r.stop = channel, stop
	r.goroutines.Go(func() { r.follow(ctx) })
	return r, nil
}

// ResolveNow implements resolver.Resolver.
func (r *redialer) ResolveNow(resolver.ResolveNowOptions) {
	r.failed.setNow()
	r.refresh()
}

// Close implements resolver.Resolver.
func (r *redialer) Close() {
	r.stop()
	r.goroutines.Wait()
}

// refresh has the name looked up again.
func (r *redialer) refresh() {
	select {
	case r.stale <- struct{}{}:
	default:
	}
}

// follow looks the name up, and again whenever its addresses may be stale.
func (r *redialer) follow(ctx context.Context) {
	for failures := 0; ; {
		limited, cancel := context.WithTimeout(ctx, connectTimeout)
		ips, err := r.lookUp(limited, r.host)
		cancel()
		if err == nil {
			failures = 0
			r.adopt(ips)
		} else {
			// gRPC goes on with the addresses that it has.
			failures++
			r.channel.ReportError(err)
			r.refresh()
		}
		if !sleep(ctx, jittered(attemptShort, pauseMax, failures)) {
			return
		}
		select {
		case <-r.stale:
		case <-ctx.Done():
			return
		}
	}
}

func (r *redialer) adopt(ips []string) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	// After each update gRPC begins with the first address again, so it might never reach the last.
	if !slices.Equal(slices.Sorted(slices.Values(ips)), slices.Sorted(slices.Values(r.ips))) {
		r.ips = ips
		r.publish()
	}
}

// beginRound withdraws all rounds but the kept ones.
func (r *redialer) beginRound(kept []int) {
	// A slow lookup is not begun again, and has left nothing to dial yet.
	if len(r.ips) > 0 {
		r.rounds, r.roundBegan = append([]int{r.rounds[0] + 1}, kept...), time.Now()
		r.publish()
		r.refresh()
	}
}

func (r *redialer) publish() {
	var state resolver.State
	for _, round := range r.rounds {
		for index := range r.ips {
			// Each round begins with another address, because the first of the last one may be the silent one.
			address := net.JoinHostPort(r.ips[(round+index)%len(r.ips)], r.port)
			state.Addresses = append(state.Addresses, resolver.Address{Addr: address, Attributes: attributes.New(roundKey{}, round)})
		}
	}
	// gRPC refuses only a state without addresses, and tells the calls of that.
	_ = r.channel.UpdateState(state)
}
