package driftkv

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	pb "driftkv.io/driftkv/driftkvv1"
)

func TestWhatIsNoAddressIsRefused(t *testing.T) {
	for _, wrong := range []string{"", "localhost", ":7400", "a:0", "a:70000", "a:1,", "a b:1", "https://a:1", "dns:///a:1"} {
		_, err := parseAddresses(wrong, false)
		matches(t, err, ErrInvalidArgument)
	}
	parsed, err := parseAddresses("a:1, http://b:2,https://[::1]:3", true)
	must(t, err)
	equal(t, "addresses", fmt.Sprint(parsed), "[a:1 b:2 [::1]:3]")
}

func TestImpossibleArgumentsNeverLeave(t *testing.T) {
	f := serve(t, inTurn())
	b := connect(t, f.address)
	for _, wrong := range []Option{WithTTL(0), WithTTL(time.Millisecond - 1), WithTTL(-time.Hour), WithTimeout(0), WithW(-1), WithTraceparent("a\nb")} {
		matches(t, b.Put(t.Context(), "k", nil, wrong), ErrInvalidArgument)
		_, err := Connect(f.address, wrong)
		matches(t, err, ErrInvalidArgument)
	}
	unnamed := b.client.Bucket("")
	matches(t, unnamed.Put(t.Context(), "k", nil), ErrInvalidArgument)
	matches(t, unnamed.PutMany(t.Context(), map[string][]byte{"k": nil}), ErrInvalidArgument)
	matches(t, unnamed.Map("k").Clear(t.Context()), ErrInvalidArgument)
	matches(t, b.client.Bucket("\xff").Put(t.Context(), "k", nil), ErrInvalidArgument)
	matches(t, b.Put(t.Context(), "k", make([]byte, requestBytesMax)), ErrTooLarge)
	equal(t, "requests", len(f.received()), 0)
}

func TestTheOptionOfACallComesBeforeThoseOfItsHandleAndClient(t *testing.T) {
	f := serve(t, inTurn())
	b := connect(t, f.address, WithR(1), WithW(1), WithTTL(time.Hour)).client.Bucket("default", WithW(2))
	must(t, b.Put(t.Context(), "k", nil, WithW(3), WithTTL(time.Millisecond+1)))
	must(t, b.Put(t.Context(), "k", nil, WithTTL(Forever)))
	must(t, b.Put(t.Context(), "k", nil))
	for index, want := range []string{"default 1 3 2", "default 1 2 0", "default 1 2 3600000"} {
		put := sent[*pb.PutRequest](f)[index]
		equal(t, "bucket, R, W and TTL", fmt.Sprint(put.Bucket+" ", put.Options.R, put.Options.W, *put.TtlMs), want)
	}
}

func TestGetTellsNoValueFromAnEmptyOneAndFromSiblings(t *testing.T) {
	large := strings.Repeat("v", 5<<20)
	b := connect(t, serve(t, inTurn(holding(), holding(""), holding("b", "a", "b"), holding(large))).address)
	_, err := b.Get(t.Context(), "k")
	equal(t, "error", err, ErrNotFound)
	value, err := b.Get(t.Context(), "k")
	equal(t, "is empty", err == nil && value != nil && len(value) == 0, true)
	_, err = b.Get(t.Context(), "k")
	siblings, _ := errors.AsType[*SiblingsError](err)
	equal(t, "siblings", fmt.Sprintf("%s", siblings.Values), "[a b b]")
	equal(t, "names the setting", strings.Contains(err.Error(), "LastWriteWins"), true)
	value, err = b.Get(t.Context(), "k")
	must(t, err)
	equal(t, "bytes", len(value), len(large))
}

func TestTheSpanOfTheContextIsPassedOnButNotItsMetadata(t *testing.T) {
	f := serve(t, inTurn())
	b := connect(t, f.address)
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{15: 1}, SpanID: trace.SpanID{7: 2}, TraceFlags: 1})
	ctx := metadata.AppendToOutgoingContext(trace.ContextWithSpanContext(t.Context(), span), "authorization", "foreign")
	must(t, b.Put(ctx, "k", nil))
	must(t, b.Put(ctx, "k", nil, WithTraceparent("given")))
	for index, want := range []string{"[00-00000000000000000000000000000001-0000000000000002-01] []", "[given] []"} {
		md := f.received()[index].metadata
		equal(t, "metadata", fmt.Sprint(md["traceparent"], md["authorization"]), want)
	}
}

func TestAListingFetchesPagesOnlyAsTheyAreNeeded(t *testing.T) {
	key := func(name string, values ...[]byte) *pb.ListedKey {
		return &pb.ListedKey{Key: []byte(name), Values: values, IsMap: len(values) == 0}
	}
	v, w := []byte("v"), []byte("w")
	first := &pb.ListReply{Keys: []*pb.ListedKey{key("a1", v, w), key("a2"), key("b", v)}, NextPageToken: []byte("2")}
	empty := &pb.ListReply{NextPageToken: []byte("3")}
	last := &pb.ListReply{Keys: []*pb.ListedKey{key("a3", v)}}
	f := serve(t, inTurn(first, errLost, empty, last, first, refusal(ErrPermissionDenied)))
	b := connect(t, f.address)
	var got []string
	for item, err := range b.Items(t.Context(), "a") {
		got = append(got, fmt.Sprintf("%s=%s %T", item.Key, item.Value, err))
	}
	equal(t, "items", strings.Join(got, ", "), "a1= *driftkv.SiblingsError, a3=v <nil>")
	equal(t, "token", string(sent[*pb.ListRequest](f)[3].PageToken), "3")
	for range b.Keys(t.Context(), "") {
		break
	}
	equal(t, "pages", len(f.received()), 5)
	var failures []error
	for _, err := range b.Keys(t.Context(), "") {
		failures = append(failures, err)
	}
	equal(t, "errors", len(failures), 1)
	matches(t, failures[0], ErrPermissionDenied)
}

func TestASetSendsEachMemberOnceAndNothingForNone(t *testing.T) {
	f := serve(t, inTurn())
	set := connect(t, f.address).Set("s")
	must(t, errors.Join(set.Add(t.Context()), set.Add(t.Context(), "a", "a"), set.Remove(t.Context(), "a", "b", "a")))
	updates := sent[*pb.UpdateRequest](f)
	equal(t, "updates and changes", fmt.Sprint(len(updates), len(updates[0].Changes), len(updates[1].Changes)), "2 1 2")
	_, isPut := updates[0].Changes[0].What.(*pb.Change_Put)
	equal(t, "is a put", isPut, true)
}

func TestCloseEndsCallsAndLeavesNoGoroutine(t *testing.T) {
	nodes := cluster(t, silent, "a", "b")
	b := connect(t, nodes[0].address)
	awaitUsable(t, b, 2)
	ended := make(chan error)
	go func() { ended <- b.Put(context.Background(), "k", nil) }()
	go func() { ended <- b.PutMany(context.Background(), map[string][]byte{"k": nil}) }()
	eventually(t, "both have arrived", func() bool { return len(nodes[0].received())+len(nodes[1].received()) == 2 })
	// The connections that they wait on are replaced, and must be closed all the same.
	for _, n := range b.client.router.candidates(nil, target{hasKey: true}) {
		n.redial(time.Now(), true)
	}
	must(t, b.client.Close())
	matches(t, <-ended, ErrClosed, ErrMaybeApplied)
	matches(t, <-ended, ErrClosed, ErrMaybeApplied)
	matches(t, b.Put(t.Context(), "k", nil), ErrClosed)
	awaitNoGoroutines(t)
}

func awaitNoGoroutines(t *testing.T) {
	t.Helper()
	eventually(t, "no goroutine of a client is left", func() bool {
		var stacks strings.Builder
		must(t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		for _, name := range []string{"(*router)", "(*session", "(*redialer)", "(*watcher)", "newGuard", "http2Client", "addrConn", "CallbackSerializer"} {
			if strings.Contains(stacks.String(), name) {
				return false
			}
		}
		return true
	})
}

func TestATimeToLiveWithoutAUnitIsRefusedWithAdvice(t *testing.T) {
	f := serve(t, inTurn())
	b := connect(t, f.address)
	err := b.Put(t.Context(), "k", nil, WithTTL(3600))
	matches(t, err, ErrInvalidArgument)
	equal(t, "names the unit", strings.Contains(err.Error(), "time.Second"), true)
	must(t, b.Put(t.Context(), "k", nil, WithTTL(3600*time.Second)))
	equal(t, "time to live", *sent[*pb.PutRequest](f)[0].TtlMs, 3_600_000)
}

func TestPingNeedsANodeThatServesAndTakesTheToken(t *testing.T) {
	idle, serving := serve(t, inTurn()), serve(t, inTurn())
	idle.health.SetServingStatus(pb.Kv_ServiceDesc.ServiceName, healthpb.HealthCheckResponse_NOT_SERVING)
	must(t, connect(t, idle.address+","+serving.address, WithoutRouting()).client.Ping(t.Context()))
	equal(t, "only the node that serves was asked for its ring", serving.wasProbed(1) && !idle.wasProbed(1), true)

	closed := serve(t, inTurn(), grpc.UnaryInterceptor(
		func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if _, isRing := request.(*pb.RingRequest); isRing {
				return nil, refuse(ctx, refusal(ErrUnauthenticated))
			}
			return next(ctx, request)
		}))
	matches(t, connect(t, closed.address).client.Ping(t.Context()), ErrUnauthenticated)
}
