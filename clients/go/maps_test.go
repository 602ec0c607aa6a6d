package driftkv

import (
	"fmt"
	"testing"

	pb "driftkv.io/driftkv/driftkvv1"
)

// stocked is a counter, and a set with a member that expires.
var stocked = &pb.MapReply{Entries: []*pb.Entry{
	{What: &pb.Entry_Count{Count: 7}, ExpiresAtMs: 1000},
	{Name: []byte("a"), What: &pb.Entry_Value{}, ExpiresAtMs: 2000},
	{Name: []byte("b"), What: &pb.Entry_Value{}},
}}

func TestExpiriesComeWithTheSameRequest(t *testing.T) {
	f := serve(t, always(stocked))
	b := connect(t, f.address)
	count, expiresAt, err := b.Counter("k").AddWithExpiry(t.Context(), 2)
	must(t, err)
	equal(t, "added", fmt.Sprint(sent[*pb.UpdateRequest](f)[0].Changes[0].GetAdd(), count, expiresAt.UnixMilli()), "2 7 1000")
	count, expiresAt, err = b.Counter("k").GetWithExpiry(t.Context())
	must(t, err)
	equal(t, "read", fmt.Sprint(count, expiresAt.UnixMilli()), "7 1000")
	members, err := b.Set("k").MembersWithExpiries(t.Context())
	must(t, err)
	equal(t, "members", fmt.Sprint(len(members), members["a"].UnixMilli(), members["b"].IsZero()), "2 2000 true")
	equal(t, "requests", len(f.received()), 3)
}

func TestCountersAndSetsAreClearedAsMaps(t *testing.T) {
	f := serve(t, inTurn())
	b := connect(t, f.address)
	must(t, b.Counter("c").Clear(t.Context()))
	must(t, b.Set("s").Clear(t.Context()))
	for index, key := range []string{"c", "s"} {
		update := sent[*pb.UpdateRequest](f)[index]
		equal(t, "clears "+key, update.Clear && string(update.Key) == key, true)
	}
}

func TestMapsListsNoValues(t *testing.T) {
	f := serve(t, inTurn(&pb.ListReply{Keys: []*pb.ListedKey{{Key: []byte("value")}, {Key: []byte("map"), IsMap: true}}}))
	equal(t, "key", first(t, connect(t, f.address).Maps(t.Context(), "")), "map")
	list := sent[*pb.ListRequest](f)[0]
	equal(t, "asks for maps without values", list.WithMaps && !list.WithValues, true)
}
