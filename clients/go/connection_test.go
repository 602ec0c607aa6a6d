package driftkv

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

// brief is the timeout of calls that wait out half of it, and must then succeed.
const brief = 4 * time.Second

func TestASlowAttemptToConnectOutlivesItsCallsAndWins(t *testing.T) {
	simulated(t, func(t *testing.T) {
		first, openFirst := gate(t)
		others, _ := gate(t)
		p := (&proxy{admits: func(number int64) {
			if number == 1 {
				first()
			} else {
				others()
			}
		}}).before(t, serve(t, inTurn()))
		b := connect(t, p.address, WithoutRouting())
		matches(t, b.Put(t.Context(), "k", nil, WithTimeout(brief)), ErrNoAnswer, context.DeadlineExceeded)
		openFirst()
		must(t, b.Put(t.Context(), "k", nil, WithTimeout(brief)))
	})
}

func TestAnAttemptToConnectThatHangsIsJoinedByAnother(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hang, _ := gate(t)
		p := (&proxy{admits: func(number int64) {
			if number == 1 {
				hang()
			}
		}}).before(t, serve(t, inTurn()))
		must(t, connect(t, p.address, WithoutRouting()).Put(t.Context(), "k", nil, WithTimeout(brief)))
	})
}

func TestAnOwnerThatIsSlowToConnectIsUsedInTheEnd(t *testing.T) {
	t.Parallel()
	nodes := cluster(t, inTurn(), "a", "b")
	pass, open := gate(t)
	p := (&proxy{admits: func(int64) { pass() }}).before(t, nodes[0])
	nodes[1].changeRing(func(r *pb.RingReply) { r.Nodes[0].Address = p.address })
	b := connect(t, nodes[1].address)
	eventually(t, "the first probe is over", func() bool { return !b.client.router.isDiscovering() })
	open()
	awaitUsable(t, b, 2)
	equal(t, "connections", p.accepted.Load(), 1)
}

func TestASlowLookupOutlivesItsCall(t *testing.T) {
	simulated(t, func(t *testing.T) {
		pass, open := gate(t)
		var lookups atomic.Int64
		name, option := named(serve(t, inTurn()).address, func() ([]string, error) {
			lookups.Add(1)
			pass()
			return []string{"127.0.0.1"}, nil
		})
		b := connect(t, name, option, WithoutRouting())
		err := b.Put(t.Context(), "k", nil, WithTimeout(600*time.Millisecond))
		open()
		matches(t, err, ErrNoAnswer, context.DeadlineExceeded)
		must(t, b.Put(t.Context(), "k", nil))
		equal(t, "lookups", lookups.Load(), 1)
	})
}

func TestASilentAddressOfANameDoesNotHoldUpTheNext(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := serve(t, inTurn())
		silentTwin(t, f.address)
		name, option := named(f.address, func() ([]string, error) { return []string{"127.0.0.2", "127.0.0.1"}, nil })
		b := connect(t, name, option, WithoutRouting())
		must(t, b.Put(t.Context(), "k", nil))
		if ms := sent[*pb.PutRequest](f)[0].Options.TimeoutMs; int64(ms) < patience.Milliseconds()*9/10 {
			t.Fatalf("not the first attempt arrived, but one with %d ms", ms)
		}
	})
}

func TestANameIsLookedUpAgainWhenItsAddressIsOfNoUse(t *testing.T) {
	for former, ips := range map[string][]string{"unknown": nil, "silent": {"127.0.0.2"}, "refusing": {"127.0.0.3"}} {
		t.Run(former, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := serve(t, inTurn())
				silentTwin(t, f.address)
				var lookups atomic.Int64
				name, option := named(f.address, func() ([]string, error) {
					if lookups.Add(1) > 1 {
						return []string{"127.0.0.1"}, nil
					} else if ips == nil {
						return nil, errors.New("no such host")
					}
					return ips, nil
				})
				must(t, connect(t, name, option, WithoutRouting()).Put(t.Context(), "k", nil, WithTimeout(brief)))
			})
		})
	}
}

func TestAllCallsLeaveASilentConnectionForOneNewOne(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := (&proxy{}).before(t, serve(t, inTurn()))
		b := connect(t, p.address, WithoutRouting(), WithTimeout(brief))
		must(t, b.Put(t.Context(), "k", nil))
		p.silence()
		calls := []func() error{
			putter(t, b), putter(t, b),
			func() error { return b.Put(t.Context(), "k", make([]byte, uploadBytesLeast)) },
			func() error { return b.DeleteMany(t.Context(), numbers(300)) },
		}
		ended := make(chan error, len(calls))
		for _, call := range calls {
			go func() { ended <- call() }()
		}
		for range calls {
			must(t, <-ended)
		}
		equal(t, "connections", p.accepted.Load(), 2)
		eventually(t, "the old one is closed", func() bool { return p.closed.Load() == 1 })
	})
}

func TestACallOnAConnectionThatWasReplacedStillGetsItsReply(t *testing.T) {
	t.Parallel()
	pass, open := gate(t)
	f := serve(t, func(_ context.Context, request proto.Message) any {
		if _, isGet := request.(*pb.GetRequest); isGet {
			pass()
		}
		return nil
	})
	p := (&proxy{}).before(t, f)
	b := connect(t, p.address, WithoutRouting())
	ended := make(chan error)
	go func() { _, err := b.Get(t.Context(), "k"); ended <- err }()
	eventually(t, "the get has arrived", func() bool { return len(f.received()) == 1 })
	b.client.router.given[0].redial(time.Now(), true)
	must(t, b.Put(t.Context(), "k", nil))
	open()
	equal(t, "error", <-ended, ErrNotFound)
	equal(t, "gets", len(sent[*pb.GetRequest](f)), 1)
	equal(t, "connections", p.accepted.Load(), 2)
}

// The link takes 2.3 s for the value, which is more than half of the timeout.
func TestALargeValueOnASlowLinkIsNoSilence(t *testing.T) {
	simulated(t, func(t *testing.T) {
		value := make([]byte, 230<<10)
		f := serve(t, inTurn(nil, holding(string(value))))
		p := (&proxy{bytesPerTick: 1 << 10}).before(t, f)
		b := connect(t, p.address, WithoutRouting(), WithTimeout(brief+400*time.Millisecond))
		must(t, b.Put(t.Context(), "k", value))
		_, err := b.Get(t.Context(), "k")
		must(t, err)
		equal(t, "connections", p.accepted.Load(), 1)
	})
}

func TestACallerInAHurryDoesNotMarkANodeAsFailed(t *testing.T) {
	for name, answer := range map[string]answer{"silent": silent, "says so": inTurn(refusal(ErrDeadlineExceeded))} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				b := connect(t, serve(t, answer).address+","+serve(t, inTurn()).address, WithoutRouting())
				n := b.client.router.given[0]
				must(t, b.client.Ping(t.Context()))
				var wasBlamed atomic.Bool
				n.alarm.Store(new(context.CancelFunc(func() { wasBlamed.Store(true) })))
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				// It does not matter whether the second node is reached in time.
				_ = b.Put(ctx, "k", nil)
				eventually(t, "no probe is under way", func() bool { return !n.isProbed.Load() })
				equal(t, "was blamed", wasBlamed.Load(), false)
			})
		})
	}
}

func TestASilentNodeIsFoundOutAlthoughAllCallersAreInAHurry(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p := (&proxy{}).before(t, serve(t, inTurn()))
		b := connect(t, p.address+","+serve(t, inTurn()).address, WithoutRouting())
		must(t, b.Put(t.Context(), "k", nil))
		p.silence()
		// New connections are silent too. A call that succeeded on one would rightly clear the mark.
		p.silenced.Store(math.MaxInt64)
		eventually(t, "a call succeeds", func() bool {
			return b.Put(t.Context(), "k", nil, WithTimeout(200*time.Millisecond)) == nil
		})
		equal(t, "has failed", b.client.router.given[0].hasFailed.Load(), true)
	})
}

func TestHalfOfAShortTimeoutOfTheClientIsAFairTime(t *testing.T) {
	simulated(t, func(t *testing.T) {
		b := connect(t, serve(t, silent).address+","+serve(t, silent).address, WithoutRouting(), WithTimeout(200*time.Millisecond))
		_, err := b.Get(t.Context(), "k")
		matches(t, err, ErrNoAnswer, context.DeadlineExceeded)
		equal(t, "has failed", b.client.router.given[0].hasFailed.Load(), true)
	})
}
