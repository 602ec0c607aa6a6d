package driftkv

import (
	"context"
	"errors"
	"strconv"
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
}
