// This file has writes that wait for other regions. `tests/clients/run regions` has real ones.

package driftkv

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

var regionIsLate = &pb.Error{Code: pb.ErrorCode(ErrDeadlineExceeded), MaybeApplied: true}

// awaited returns the regions that each write to f has named.
func awaited(f *fake) (regions []string) {
	for _, r := range f.received() {
		if write, ok := r.message.(interface{ GetWaitFor() []string }); ok {
			regions = append(regions, fmt.Sprint(write.GetWaitFor()))
		}
	}
	return regions
}

func TestEveryWriteNamesTheRegions(t *testing.T) {
	f := serve(t, func(_ context.Context, request proto.Message) any {
		if _, ok := request.(*pb.ListRequest); ok {
			return &pb.ListReply{Keys: []*pb.ListedKey{{Key: []byte("k"), IsMap: true}}}
		}
		return nil
	})
	ctx, b := t.Context(), connect(t, f.address, WithWaitFor("us", "asia"))
	must(t, b.Put(ctx, "k", nil))
	must(t, b.Create(ctx, "k", nil))
	must(t, b.Delete(ctx, "k"))
	_, err := b.Update(ctx, "k", func([]byte) ([]byte, error) { return []byte("new"), nil })
	must(t, err)
	must(t, b.Set("k").Add(ctx, "member"))
	must(t, b.PutMany(ctx, map[string][]byte{"k": nil}))
	must(t, b.DeleteMany(ctx, []string{"k"}))
	_, err = b.Clear(ctx, "")
	must(t, err)
	equal(t, "writes", len(awaited(f)), 8)
	for index, regions := range awaited(f) {
		equal(t, fmt.Sprint("regions of write ", index), regions, "[us asia]")
	}
}

func TestACallKeepsOrReplacesTheRegionsOfItsClient(t *testing.T) {
	f, regions := serve(t, inTurn()), []string{"us"}
	b := connect(t, f.address, WithWaitFor(regions...))
	regions[0] = "changed"
	must(t, b.Delete(t.Context(), "k", WithWaitFor("eu")))
	must(t, b.Delete(t.Context(), "k", WithWaitFor()))
	must(t, b.Delete(t.Context(), "k"))
	equal(t, "regions", fmt.Sprint(awaited(f)), "[[eu] [] [us]]")
}

func TestWhatCannotNameARegionNeverLeaves(t *testing.T) {
	f := serve(t, inTurn())
	b := connect(t, f.address)
	matches(t, b.Delete(t.Context(), "k", WithWaitFor("us", "")), ErrInvalidArgument)
	matches(t, b.Delete(t.Context(), "k", WithWaitFor("\xff")), ErrInvalidArgument)
	equal(t, "requests", len(f.received()), 0)
}

func TestANodeIsNotAvoidedBecauseAnotherRegionIsLate(t *testing.T) {
	first, second := serve(t, inTurn(regionIsLate)), serve(t, inTurn())
	b := connect(t, first.address+","+second.address, WithoutRouting())
	must(t, b.Delete(t.Context(), "k", WithWaitFor("us")))
	must(t, b.Delete(t.Context(), "k"))
	equal(t, "writes at the first node", fmt.Sprint(awaited(first)), "[[us] []]")
	equal(t, "writes at the second node", fmt.Sprint(awaited(second)), "[[us]]")
	equal(t, "is_retry", sent[*pb.DeleteRequest](second)[0].IsRetry, true)
}
