package driftkv

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

// matches fails unless errors.Is finds all targets in err. ErrMaybeApplied must be among them if it is found.
func matches(t *testing.T, err error, targets ...error) {
	t.Helper()
	isInDoubt := false
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Fatalf("got the error %v, want %v", err, target)
		}
		isInDoubt = isInDoubt || target == ErrMaybeApplied
	}
	equal(t, "maybe applied", errors.Is(err, ErrMaybeApplied), isInDoubt)
}

func TestARetryKeepsItsIDAndSaysSoOnlyAfterAnUnknownOutcome(t *testing.T) {
	f := serve(t, inTurn(refusal(ErrOverloaded), errLost, refusal(ErrNotReady)))
	b := connect(t, f.address)
	must(t, b.Put(t.Context(), "k", nil))
	must(t, b.Put(t.Context(), "k", nil))
	puts := sent[*pb.PutRequest](f)
	equal(t, "attempts", len(puts), 5)
	for index, isRetry := range []bool{false, false, true, true, false} {
		equal(t, "is_retry", puts[index].IsRetry, isRetry)
		equal(t, "bytes of the id", len(puts[index].RequestId), 16)
		equal(t, "has the first id", string(puts[index].RequestId) == string(puts[0].RequestId), index < 4)
	}
}

func TestTheThirdAttemptGoesToAnotherNodeAndSoDoesTheNextCall(t *testing.T) {
	first, second := serve(t, inTurn(errLost, errLost, errLost)), serve(t, inTurn())
	b := connect(t, first.address+", "+second.address, WithoutRouting())
	must(t, b.Delete(t.Context(), "k"))
	must(t, b.Delete(t.Context(), "k"))
	equal(t, "attempts at the first node", len(first.received()), 2)
	equal(t, "attempts at the second node", len(second.received()), 2)
}

func TestANodeThatWaitsInVainIsLeftAtOnceWithHalfOfTheTime(t *testing.T) {
	first, second := serve(t, inTurn(refusal(ErrDeadlineExceeded))), serve(t, inTurn())
	must(t, connect(t, first.address+","+second.address, WithoutRouting()).Put(t.Context(), "k", nil))
	equal(t, "attempts at the first node", len(first.received()), 1)
	if ms := sent[*pb.PutRequest](first)[0].Options.TimeoutMs; ms == 0 || int64(ms) >= patience.Milliseconds()/2 {
		t.Fatalf("the first attempt had %d ms", ms)
	}
}

func TestAnErrorSpeaksForAllAttempts(t *testing.T) {
	f := serve(t, inTurn(refusal(ErrPermissionDenied), errLost, refusal(ErrPermissionDenied), errLost, refusal(ErrTooLarge)))
	b := connect(t, f.address)
	matches(t, b.Put(t.Context(), "k", nil), ErrPermissionDenied)
	matches(t, b.Put(t.Context(), "k", nil), ErrPermissionDenied, ErrMaybeApplied)
	_, err := b.Get(t.Context(), "k")
	matches(t, err, ErrTooLarge)
}

func TestACancelledCallReportsTheLastErrorOfANode(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first := inTurn(&pb.Error{Code: pb.ErrorCode(ErrQuorumNotReached), Needed: 2, Got: 1, Message: "b is away"})
	f := serve(t, func(call context.Context, request proto.Message) any {
		if refused := first(call, request); refused != nil {
			return refused
		}
		cancel()
		return silent(call, request)
	})
	err := connect(t, f.address).Put(ctx, "k", nil)
	matches(t, err, ErrQuorumNotReached, ErrMaybeApplied, context.Canceled)
	equal(t, "text", err.Error(), "driftkv: quorum not reached (needed 2, got 1): b is away; the write may have been applied")
}

func TestAWriteThatNeverLeftWasNotApplied(t *testing.T) {
	// The handshake fails, so the port stays ours and nothing is sent.
	f := serve(t, inTurn())
	b := connect(t, f.address, WithCredentials(newAuthority(t).folder(t, "token")), WithTimeout(50*time.Millisecond))
	matches(t, b.Put(t.Context(), "k", nil), ErrNoAnswer, context.DeadlineExceeded)
	matches(t, b.PutMany(t.Context(), map[string][]byte{"k": nil}), ErrNoAnswer, context.DeadlineExceeded)
}

func TestTheDeadlineOfTheContextEndsACall(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := connect(t, serve(t, silent).address, WithTimeout(Forever)).Get(ctx, "k")
	matches(t, err, ErrNoAnswer, context.DeadlineExceeded)
}

func TestACallThatANodeLacksIsTriedAtTheOthersAndThenGivenUp(t *testing.T) {
	old := func(context.Context, proto.Message) any { return status.Error(codes.Unimplemented, "") }
	_, err := connect(t, serve(t, old).address+","+serve(t, inTurn()).address).Counter("c").Add(t.Context(), 1)
	must(t, err)
	_, err = connect(t, serve(t, old).address+","+serve(t, old).address).Counter("c").Add(t.Context(), 1)
	matches(t, err, ErrNoAnswer)
	equal(t, "ran out of time", errors.Is(err, context.DeadlineExceeded), false)
	equal(t, "advises an upgrade", strings.Contains(err.Error(), "upgrade"), true)
}

func TestPausesDoubleUpToTheirCap(t *testing.T) {
	for failures, ms := range map[int]time.Duration{1: 10, 2: 20, 6: 320, 7: 500, 1000: 500} {
		for range 100 {
			if pause := jittered(pauseFirst, pauseMax, failures); pause < ms*time.Millisecond/2 || pause > ms*time.Millisecond {
				t.Fatalf("the pause after %d failures is %v", failures, pause)
			}
		}
	}
}

func TestEveryCodeOfTheContractIsKnownAsFinalOrNot(t *testing.T) {
	repeated := []Code{ErrNoAnswer, ErrQuorumNotReached, ErrDeadlineExceeded, ErrOverloaded, ErrNotReady,
		ErrNotResponsible, ErrShuttingDown, ErrDiskFull, ErrTooOld}
	for number, name := range pb.ErrorCode_name {
		equal(t, name+" is final", Code(number).isFinal(), !slices.Contains(repeated, Code(number)))
	}
}
