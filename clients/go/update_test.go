package driftkv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "driftkv.io/driftkv/driftkvv1"
)

func exclaim(value []byte) ([]byte, error) { return append(value, '!'), nil }

func led(values ...string) *pb.GetReply {
	reply := holding(values...)
	reply.By = &pb.Answerer{}
	return reply
}

func TestUpdateMergesSiblingsAndWritesWithTheirContext(t *testing.T) {
	f := serve(t, inTurn(holding("a", "b"), holding("a", "b")))
	b := connect(t, f.address)
	_, err := b.Update(t.Context(), "k", exclaim)
	_, hasSiblings := errors.AsType[*SiblingsError](err)
	equal(t, "has siblings", hasSiblings, true)
	join := WithMerge(func(values [][]byte) ([]byte, error) { return fmt.Appendf(nil, "%s", values), nil })
	value, err := b.Update(t.Context(), "k", exclaim, join)
	must(t, err)
	put := sent[*pb.PutRequest](f)[0]
	equal(t, "written", fmt.Sprintf("%s %s %s %v", value, put.Value, put.Context, put.Intent), "[a b]! [a b]! context INTENT_WITH_CONTEXT")
}

func TestUpdateDeletesForNilButNotForAnEmptyValueOrAnError(t *testing.T) {
	f := serve(t, inTurn(holding(""), nil, holding("a"), holding(), holding("a")))
	b := connect(t, f.address)
	_, err := b.Update(t.Context(), "k", func(value []byte) ([]byte, error) { return value, nil })
	must(t, err)
	refused := errors.New("refused")
	_, err = b.Update(t.Context(), "k", func([]byte) ([]byte, error) { return nil, refused })
	equal(t, "error", err, refused)
	for deletes := range 2 {
		_, err = b.Update(t.Context(), "k", func([]byte) ([]byte, error) { return nil, nil })
		must(t, err)
		equal(t, "deletes", len(sent[*pb.DeleteRequest](f)), deletes)
	}
	equal(t, "puts", len(sent[*pb.PutRequest](f)), 1)
	equal(t, "context", string(sent[*pb.DeleteRequest](f)[0].Context), "context")
}

func TestUpdateKeepsTheLatestExpiryUnlessATTLIsGiven(t *testing.T) {
	const hour = 3_600_000
	now := uint64(time.Now().UnixMilli())
	for name, test := range map[string]struct {
		expiries    []uint64
		options     []Option
		least, most uint64
	}{
		"the latest":        {[]uint64{now + 3*hour, now + hour}, nil, 2 * hour, 3 * hour},
		"never":             {[]uint64{now + hour, 0}, nil, 0, 0},
		"past":              {[]uint64{1}, nil, 1, 1},
		"new":               {nil, []Option{WithTTL(9 * time.Millisecond)}, 9, 9},
		"given to the call": {[]uint64{0}, []Option{WithTTL(time.Hour)}, hour, hour},
	} {
		read := holding()
		for _, expiry := range test.expiries {
			read.Siblings = append(read.Siblings, &pb.Sibling{ExpiresAtMs: expiry})
		}
		f := serve(t, inTurn(read))
		first := WithMerge(func(values [][]byte) ([]byte, error) { return values[0], nil })
		_, err := connect(t, f.address, first).Update(t.Context(), "k", exclaim, test.options...)
		must(t, err)
		if ttl := *sent[*pb.PutRequest](f)[0].TtlMs; ttl < test.least || ttl > test.most {
			t.Errorf("%s: the time to live is %d ms", name, ttl)
		}
	}
}

func TestUnderALeaderUpdateBeginsAgainOnlyAfterACertainConflict(t *testing.T) {
	conflict := refusal(ErrConflict)
	f := serve(t, inTurn(led("stale"), led(), refusal(ErrAlreadyExists), led("a"), conflict, led("b"), errLost, conflict))
	_, err := connect(t, f.address).Update(t.Context(), "k", exclaim)
	matches(t, err, ErrConflict, ErrMaybeApplied)
	var puts []string
	for _, put := range sent[*pb.PutRequest](f) {
		puts = append(puts, fmt.Sprintf("%s%d", put.Value, put.Intent))
	}
	equal(t, "values and intents", fmt.Sprint(puts), "[!2 a!0 b!0 b!0]")
	for _, get := range sent[*pb.GetRequest](f)[1:] {
		equal(t, "mode", ReadMode(get.Mode), Linearizable)
	}
}

func TestUpdateNoticesThatTheClusterNoLongerHasALeader(t *testing.T) {
	b := connect(t, serve(t, inTurn(refusal(ErrInvalidArgument), holding("a"))).address)
	b.client.hasLeader.Store(true)
	value, err := b.Update(t.Context(), "k", exclaim)
	must(t, err)
	equal(t, "value", string(value), "a!")
	equal(t, "has a leader", b.client.hasLeader.Load(), false)
}

func TestUpdateTakesTheNearestTimeToLive(t *testing.T) {
	f := serve(t, inTurn(holding("a"), nil, holding("a"), nil, holding("a")))
	plain := connect(t, f.address, WithTTL(time.Second))
	handle := plain.client.Bucket("b", WithTTL(2*time.Second))
	_, first := plain.Update(t.Context(), "k", exclaim)
	_, second := handle.Update(t.Context(), "k", exclaim)
	_, third := handle.Update(t.Context(), "k", exclaim, WithTTL(3*time.Second))
	must(t, errors.Join(first, second, third))
	puts := sent[*pb.PutRequest](f)
	equal(t, "times to live", fmt.Sprint(*puts[0].TtlMs, *puts[1].TtlMs, *puts[2].TtlMs), "1000 2000 3000")
}

// expiring is a context whose time is over when it is cancelled.
type expiring struct{ context.Context }

func (m expiring) Err() error {
	if m.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestAChangeThatUsesUpTheTimeIsNotWritten(t *testing.T) {
	f := serve(t, inTurn(holding("a")))
	ctx, useUpTheTime := context.WithCancel(t.Context())
	defer useUpTheTime()
	_, err := connect(t, f.address).Update(expiring{ctx}, "k", func(value []byte) ([]byte, error) {
		useUpTheTime()
		return value, nil
	})
	matches(t, err, ErrNoAnswer, context.DeadlineExceeded)
	equal(t, "says why", strings.HasSuffix(err.Error(), "before the write was sent, so nothing was written"), true)
	equal(t, "requests", len(f.received()), 1)
}
