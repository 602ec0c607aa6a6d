package driftkv

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

var errUnknownCall = status.Error(codes.Unimplemented, "")

// changed has value as its bookmark too.
func changed(value string) *pb.WatchReply {
	return &pb.WatchReply{Read: &pb.WatchReply_Get{Get: holding(value)}, IsChanged: true, Bookmark: []byte(value)}
}

// firstThen shows a value to each new watch, and leaves all later calls to rest.
func firstThen(rest answer) answer {
	return func(ctx context.Context, request proto.Message) any {
		if watch, ok := request.(*pb.WatchRequest); ok && len(watch.Since) == 0 {
			return changed("first")
		}
		return rest(ctx, request)
	}
}

func always(decided any) answer { return func(context.Context, proto.Message) any { return decided } }

// shown returns the values that a watch yields until it ends or shows "last", and its error.
func shown(states iter.Seq2[Siblings, error]) (string, error) {
	var values []string
	for state, err := range states {
		if err != nil {
			return strings.Join(values, " "), err
		}
		if values = append(values, string(state.Values[0].Value)); values[len(values)-1] == "last" {
			break
		}
	}
	return strings.Join(values, " "), nil
}

func first[State any](t *testing.T, states iter.Seq2[State, error]) (state State) {
	t.Helper()
	for state, err := range states {
		must(t, err)
		return state
	}
	t.Fatal("the watch has yielded nothing")
	return state
}

func TestAWatchYieldsOnlyChangesAndPassesOnEachBookmark(t *testing.T) {
	f := serve(t, inTurn(changed("a"), &pb.WatchReply{Bookmark: []byte("same")}, changed("b"), refusal(ErrBadContext), changed("last")))
	values, err := shown(connect(t, f.address).Watch(t.Context(), "k", WithR(2)))
	must(t, err)
	equal(t, "values", values, "a b last")
	var since []string
	for _, r := range sent[*pb.WatchRequest](f) {
		since = append(since, string(r.Since))
		equal(t, "wait, timeout, R and map", fmt.Sprint(r.WaitMs, r.Get.Options.TimeoutMs, r.Get.Options.R, r.IsMap), "30000 60000 2 false")
	}
	equal(t, "bookmarks", strings.Join(since, ","), ",a,same,b,")
}

func TestMapsCountersAndSetsYieldWhatTheirReadsReturn(t *testing.T) {
	f := serve(t, always(&pb.WatchReply{Read: &pb.WatchReply_Map{Map: stocked}}))
	b := connect(t, f.address)
	equal(t, "map", fmt.Sprint(first(t, b.Map("k").Watch(t.Context()))), "{map[a:[] b:[]] map[:7]}")
	equal(t, "counter", first(t, b.Counter("k").Watch(t.Context())), 7)
	equal(t, "set", fmt.Sprint(first(t, b.Set("k").Watch(t.Context()))), "[a b]")
	for _, r := range sent[*pb.WatchRequest](f) {
		equal(t, "is of a map", r.IsMap, true)
	}
}

func TestAWatchGoesOnAtAnotherNodeWithoutBlamingTheFirst(t *testing.T) {
	for _, failure := range []any{refusal(ErrShuttingDown), refusal(ErrUnauthenticated), errLost, errUnknownCall} {
		one, other := serve(t, firstThen(always(failure))), serve(t, inTurn(changed("last")))
		b := connect(t, one.address+","+other.address, WithoutRouting())
		values, err := shown(b.Watch(t.Context(), "k"))
		must(t, err)
		equal(t, "values", values, "first last")
		equal(t, "bookmark", string(sent[*pb.WatchRequest](other)[0].Since), "first")
		equal(t, "has failed", b.client.router.given[0].hasFailed.Load(), false)
	}
}

func TestAWatchWaitsHalfAsLongOnceAfterACallThatWasCut(t *testing.T) {
	const s = time.Second
	broken, expired := &Error{transport: codes.Unavailable}, &Error{transport: codes.DeadlineExceeded}
	for name, c := range map[string]struct {
		wait, lasted time.Duration
		failure      *Error
		want         time.Duration
	}{
		"a cut":                       {watchWait, 16 * s, broken, 8 * s},
		"a cut that names a deadline": {watchWait, 16 * s, expired, 8 * s},
		"a reply after a cut":         {8 * s, 8 * s, nil, watchWait},
		"a quick failure after a cut": {8 * s, 2 * s, broken, 8 * s},
		"a refusal":                   {watchWait, 16 * s, &Error{Code: ErrShuttingDown}, watchWait},
		"no connection":               {watchWait, 16 * s, &Error{transport: codes.Canceled, wasUnsent: true}, watchWait},
		"silence":                     {watchWait, 35 * s, expired, watchWait},
	} {
		equal(t, name, waitAfter(c.wait, c.lasted, c.failure), c.want)
	}
}

func TestAfterItsFirstStateAWatchOutlastsItsTimeout(t *testing.T) {
	simulated(t, func(t *testing.T) {
		var attempts atomic.Int64
		// The pauses after so many failures add up to more than the timeout.
		f := serve(t, firstThen(func(context.Context, proto.Message) any {
			if attempts.Add(1) <= 13 {
				return refusal(ErrQuorumNotReached)
			}
			return changed("last")
		}))
		values, err := shown(connect(t, f.address).Watch(t.Context(), "k", WithTimeout(2*time.Second)))
		must(t, err)
		equal(t, "values", values, "first last")
	})
}

func TestAProxyWithoutARouteIsNotTakenForOldNodes(t *testing.T) {
	proxy := httptest.NewUnstartedServer(http.NotFoundHandler())
	proxy.Config.Protocols = new(http.Protocols)
	proxy.Config.Protocols.SetUnencryptedHTTP2(true)
	proxy.Start()
	defer proxy.Close()
	conn, err := dialer{lookUp: net.DefaultResolver.LookupHost}.dial(proxy.Listener.Addr().String())
	must(t, err)
	defer conn.close()
	_, failure := unary(t.Context(), attempt{}.on(conn), conn.kv.Watch, &pb.WatchRequest{})
	equal(t, "names the status", strings.HasSuffix(failure.Message, "HTTP status 404"), true)
	equal(t, "ends a watch", new(watcher).isFinal(failure, time.Now()), false)
	equal(t, "may have been applied", failure.MaybeApplied, true)
}

func TestWhatEndsAWatchWithAnError(t *testing.T) {
	for name, c := range map[string]struct {
		answer       answer
		values, text string
		code         Code
	}{
		"no first state":  {silent, "", "", ErrNoAnswer},
		"old nodes":       {always(errUnknownCall), "", "upgrade of the nodes to 0.4.0", ErrNoAnswer},
		"a revoked token": {firstThen(always(refusal(ErrUnauthenticated))), "first", "", ErrUnauthenticated},
		"a revoked right": {firstThen(always(refusal(ErrPermissionDenied))), "first", "", ErrPermissionDenied},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				values, err := shown(connect(t, serve(t, c.answer).address).Watch(t.Context(), "k", WithTimeout(2*time.Second)))
				equal(t, "values", values, c.values)
				matches(t, err, c.code)
				equal(t, err.Error()+" has the advice", strings.Contains(err.Error(), c.text), true)
			})
		})
	}
}

func TestAWatchThatHasHadAStateOutlastsAProxyWithoutARoute(t *testing.T) {
	simulated(t, func(t *testing.T) {
		routedAt := sync.OnceValue(func() time.Time { return time.Now().Add(2 * brief) })
		node := serve(t, firstThen(func(context.Context, proto.Message) any {
			if time.Now().Before(routedAt()) {
				return errUnknownCall
			}
			return changed("last")
		}))
		values, err := shown(connect(t, node.address, WithTimeout(brief)).Watch(t.Context(), "k"))
		must(t, err)
		equal(t, "values", values, "first last")
	})
}

func TestAWatchLeavesAConnectionThatDoesNotOpen(t *testing.T) {
	simulated(t, func(t *testing.T) {
		hang, _ := gate(t)
		paused := (&proxy{admits: func(int64) { hang() }}).before(t, serve(t, silent))
		addresses := []string{serve(t, firstThen(always(errLost))).address, paused.address, serve(t, always(changed("last"))).address}
		ctx, cancel := context.WithTimeout(t.Context(), connectTimeout*3/4)
		defer cancel()
		values, err := shown(connect(t, strings.Join(addresses, ","), WithoutRouting(), WithTimeout(brief)).Watch(ctx, "k"))
		must(t, err)
		equal(t, "values", values, "first last")
	})
}

func TestADeadlineBeforeTheFirstStateIsAnError(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := shown(connect(t, serve(t, silent).address).Watch(ctx, "k"))
	matches(t, err, ErrNoAnswer, context.DeadlineExceeded)
}

func TestAWatchEndsWithItsLoopItsContextOrItsClientAndLeavesNothing(t *testing.T) {
	var waiting atomic.Int64
	b := connect(t, serve(t, firstThen(func(ctx context.Context, request proto.Message) any {
		waiting.Add(1)
		defer waiting.Add(-1)
		return silent(ctx, request)
	})).address, WithoutRouting())
	first(t, b.Watch(t.Context(), "k"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error)
	for _, ctx := range []context.Context{ctx, t.Context()} {
		go func() { _, err := shown(b.Watch(ctx, "k")); ended <- err }()
	}
	eventually(t, "both wait", func() bool { return waiting.Load() == 2 })
	cancel()
	must(t, <-ended)
	eventually(t, "its call has ended", func() bool { return waiting.Load() == 1 })
	must(t, b.client.Close())
	matches(t, <-ended, ErrClosed)
	awaitNoGoroutines(t)
}

func TestWatchesHaveConnectionsOfTheirOwnThatCloseWithTheLast(t *testing.T) {
	const count = 2*watchesPerConnection + 1
	f := serve(t, firstThen(func(ctx context.Context, request proto.Message) any {
		if _, isWatch := request.(*pb.WatchRequest); isWatch {
			return silent(ctx, request)
		}
		return nil
	}), grpc.MaxConcurrentStreams(watchesPerConnection))
	p := (&proxy{}).before(t, f)
	b := connect(t, p.address, WithoutRouting())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var watches sync.WaitGroup
	failures := make([]error, count)
	for index := range count {
		watches.Go(func() { _, failures[index] = shown(b.Watch(ctx, "k")) })
	}
	eventually(t, "all wait", func() bool { return len(f.received()) == 2*count })
	must(t, b.Put(t.Context(), "k", nil))
	equal(t, "connections", p.accepted.Load(), 4)
	cancel()
	watches.Wait()
	must(t, errors.Join(failures...))
	eventually(t, "the three of the watches are closed", func() bool { return p.closed.Load() == 3 })
}
