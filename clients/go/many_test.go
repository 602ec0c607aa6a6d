package driftkv

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

func numbers(count int) (keys []string) {
	for number := range count {
		keys = append(keys, strconv.Itoa(number))
	}
	return keys
}

func TestEachOfManyKeysGetsItsOwnResult(t *testing.T) {
	f := serve(t, func(_ context.Context, request proto.Message) any {
		switch key := string(request.(*pb.GetRequest).Key); key {
		case "none":
			return holding()
		case "two":
			return holding("a", "b")
		case "secret":
			return refusal(ErrPermissionDenied)
		default:
			return holding(key)
		}
	})
	values, err := connect(t, f.address).GetMany(t.Context(), append(numbers(1000), "none", "two", "secret", "7"))
	matches(t, err, ErrPermissionDenied)
	some, _ := errors.AsType[*KeysError](err)
	_, hasSiblings := errors.AsType[*SiblingsError](some.Failed["two"])
	equal(t, "two keys failed, one with siblings", len(some.Failed) == 2 && hasSiblings, true)
	equal(t, "values", len(values), 1000)
	for key, value := range values {
		equal(t, "value", string(value), key)
	}
	equal(t, "requests", len(f.received()), 1003)
}

func TestALostSessionIsOpenedAgainForARetry(t *testing.T) {
	f := serve(t, inTurn(errLost))
	must(t, connect(t, f.address).PutMany(t.Context(), map[string][]byte{"k": nil}))
	puts := sent[*pb.PutRequest](f)
	equal(t, "is a retry", !puts[0].IsRetry && puts[1].IsRetry, true)
	equal(t, "id", string(puts[1].RequestId), string(puts[0].RequestId))
}

func TestALargeValueStaysOutOfTheSession(t *testing.T) {
	f := serve(t, inTurn())
	must(t, connect(t, f.address).PutMany(t.Context(), map[string][]byte{"small": nil, "large": make([]byte, 2<<20)}))
	equal(t, "requests", len(f.received()), 2)
	for _, r := range f.received() {
		equal(t, "in a session", r.isInSession, string(r.message.(*pb.PutRequest).Key) == "small")
	}
}

func TestKeysThatWaitAreGivenUpWhenNoneSucceeds(t *testing.T) {
	simulated(t, func(t *testing.T) {
		values := map[string][]byte{}
		for _, key := range numbers(3 * inFlightMax) {
			values[key] = nil
		}
		err := connect(t, serve(t, silent).address).PutMany(t.Context(), values, WithTimeout(50*time.Millisecond))
		some, _ := errors.AsType[*KeysError](err)
		equal(t, "failed keys", len(some.Failed), len(values))
		inDoubt := 0
		for _, err := range some.Failed {
			equal(t, "ran out of time", errors.Is(err, context.DeadlineExceeded), true)
			if errors.Is(err, ErrMaybeApplied) {
				inDoubt++
			}
		}
		equal(t, "only the first keys were sent", inDoubt <= inFlightMax, true)
	})
}

// The link takes 3 s for all values, and the timeout is 2 s.
func TestABatchOnASlowLinkOutlastsItsTimeout(t *testing.T) {
	simulated(t, func(t *testing.T) {
		value, keys := make([]byte, 40<<10), numbers(15)
		values := map[string][]byte{}
		for _, key := range keys {
			values[key] = value
		}
		slow := func(answer answer) *Bucket {
			p := (&proxy{bytesPerTick: 2 << 10}).before(t, serve(t, answer))
			return connect(t, p.address, WithoutRouting(), WithTimeout(2*time.Second))
		}
		writer, written := slow(inTurn()), make(chan error, 1)
		go func() { written <- writer.PutMany(t.Context(), values) }()
		found, err := slow(always(holding(string(value)))).GetMany(t.Context(), keys)
		must(t, errors.Join(err, <-written))
		equal(t, "values", len(found), len(keys))
	})
}

func TestTheBytesInFlightFollowTheSpeedOfTheKeys(t *testing.T) {
	b, end := newBatch(t.Context(), &settings{timeout: patience})
	defer end()
	large := func() int { return inFlightBytesLeast }
	done := func(turn *turn, took time.Duration) {
		turn.ended(allowance{progress: &moment{}}, time.Now().Add(-took), nil)
	}
	// This key seems to have ended before it began, so it is quick on any machine.
	done(b.await(large), -time.Hour)
	one, other := b.await(large), b.await(large)
	done(one, time.Hour)
	equal(t, "limit after a slow key", b.bytesLimit, inFlightBytesLeast)
	done(other, time.Hour)
	equal(t, "limit after another", b.bytesLimit, inFlightBytesLeast)
}

func TestLargeValuesWaitForRoom(t *testing.T) {
	simulated(t, func(t *testing.T) {
		values := map[string][]byte{}
		for _, key := range numbers(20) {
			values[key] = make([]byte, inFlightBytesLeast)
		}
		err := connect(t, serve(t, silent).address).PutMany(t.Context(), values, WithTimeout(100*time.Millisecond))
		some, _ := errors.AsType[*KeysError](err)
		inDoubt := slices.DeleteFunc(some.Unwrap(), func(err error) bool { return !errors.Is(err, ErrMaybeApplied) })
		equal(t, "all failed, and at most one was sent", len(some.Failed) == len(values) && len(inDoubt) <= 1, true)
	})
}

func TestALargeKeyThatIsRefusedHoldsUpNoOther(t *testing.T) {
	var refused atomic.Pointer[string]
	var hasOtherCome atomic.Bool
	f := serve(t, func(_ context.Context, request proto.Message) any {
		key := string(request.(*pb.PutRequest).Key)
		if refused.CompareAndSwap(nil, &key); *refused.Load() != key {
			hasOtherCome.Store(true)
		} else if !hasOtherCome.Load() {
			return refusal(ErrQuorumNotReached)
		}
		return nil
	})
	value := make([]byte, inFlightBytesLeast)
	must(t, connect(t, f.address).PutMany(t.Context(), map[string][]byte{"a": value, "b": value}))
}

func TestClearDeletesValuesAndMapsInSessionsAndCountsThem(t *testing.T) {
	first := &pb.ListReply{NextPageToken: []byte("2")}
	for _, number := range numbers(clearKeysMax) {
		first.Keys = append(first.Keys, &pb.ListedKey{Key: []byte("a" + number)})
	}
	last := &pb.ListReply{Keys: []*pb.ListedKey{{Key: []byte("a0"), IsMap: true}, {Key: []byte("b")}, {Key: []byte("a-secret")}}}
	pages := inTurn(first, last)
	f := serve(t, func(ctx context.Context, request proto.Message) any {
		switch request := request.(type) {
		case *pb.ListRequest:
			return pages(ctx, request)
		case *pb.DeleteRequest:
			if string(request.Key) == "a-secret" {
				return refusal(ErrPermissionDenied)
			}
		}
		return nil
	})
	count, err := connect(t, f.address).Clear(t.Context(), "a")
	matches(t, err, ErrPermissionDenied)
	equal(t, "count", count, clearKeysMax+1)
	equal(t, "deletes", len(sent[*pb.DeleteRequest](f)), clearKeysMax+1)
	equal(t, "intent", sent[*pb.DeleteRequest](f)[0].Intent, pb.Intent_INTENT_OVERWRITE_ALL)
	equal(t, "clears the map", sent[*pb.UpdateRequest](f)[0].Clear, true)
	for _, r := range f.received() {
		_, isList := r.message.(*pb.ListRequest)
		equal(t, "in a session", r.isInSession, !isList)
	}
}
