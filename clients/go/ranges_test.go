package driftkv

import (
	"fmt"
	"testing"

	pb "driftkv.io/driftkv/driftkvv1"
)

func counted(name string, count int64) *pb.Entry {
	return &pb.Entry{Name: []byte(name), What: &pb.Entry_Count{Count: count}}
}

func TestTheWholeMapOfAnEarlierReleaseIsCutIntoPages(t *testing.T) {
	whole := &pb.MapReply{Entries: []*pb.Entry{
		counted("", 1), {Name: []byte("a"), What: &pb.Entry_Value{}}, counted("a", 2),
		counted("a\xff", 3), counted("b", 4), counted("\xff", 5),
	}}
	m := connect(t, serve(t, always(whole)).address).Map("k")
	for names, want := range map[Range]string{
		{}:                                 "[[1 0 2 3 4 5]]",
		{Limit: 2}:                         "[[1 0 2] [3 4] [5]]",
		{Limit: 2, Reverse: true}:          "[[5 4] [3 0 2] [1]]",
		{From: "a", To: "b", Limit: 2}:     "[[0 2 3]]",
		{Prefix: "a\xff"}:                  "[[3]]",
		{Prefix: "\xff"}:                   "[[5]]",
		{Prefix: "a", From: "a0", To: "z"}: "[[3]]",
		{From: "b", To: "a"}:               "[[]]",
	} {
		var pages [][]int64
		for page, err := range m.Pages(t.Context(), names) {
			must(t, err)
			var counts []int64
			for _, entry := range page.Items {
				counts = append(counts, entry.Count)
			}
			pages = append(pages, counts)
		}
		equal(t, fmt.Sprintf("%#v", names), fmt.Sprint(pages), want)
	}
}

func TestTheRangeIsSentAndTheTokenOfTheNodeIsKept(t *testing.T) {
	f := serve(t, always(&pb.MapReply{Entries: []*pb.Entry{{Name: []byte("a2"), What: &pb.Entry_Value{}}}, Next: []byte("a2")}))
	set := connect(t, f.address).Set("k")
	page, err := set.Page(t.Context(), Range{Prefix: "a", Reverse: true, Limit: 1, PageToken: "a3"})
	must(t, err)
	equal(t, "page", fmt.Sprint(page), "{[a2] a2}")
	get := sent[*pb.GetRequest](f)[0]
	equal(t, "request", fmt.Sprintf("%s %s %t %d", get.From, get.To, get.Reverse, get.Limit), "a a3 true 1")
	_, err = set.Page(t.Context(), Range{Limit: -1})
	matches(t, err, ErrInvalidArgument)
}
