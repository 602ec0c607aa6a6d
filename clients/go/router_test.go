package driftkv

import (
	"context"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

// cluster serves one node for each name, in the zone of that name. The first two own all keys.
func cluster(t *testing.T, answer answer, names ...string) (nodes []*fake) {
	ring := &pb.RingReply{Version: 1, ClusterId: []byte("ours"), Partitions: 1, ReplicationFactor: 2, Owners: []uint32{0, 1}}
	for _, name := range names {
		f := serve(t, answer)
		nodes, ring.Nodes = append(nodes, f), append(ring.Nodes, &pb.RingNode{Name: name, Zone: name, Address: f.address})
	}
	for index, f := range nodes {
		f.ring = ring
		f.changeRing(func(r *pb.RingReply) { r.AnsweredBy = names[index] })
	}
	return nodes
}

func (f *fake) changeRing(change func(*pb.RingReply)) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	f.ring = proto.CloneOf(f.ring)
	change(f.ring)
}

func (f *fake) wasProbed(times int) bool {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	return f.probes >= times
}

func awaitUsable(t *testing.T, b *Bucket, count int) {
	t.Helper()
	eventually(t, "the nodes are usable", func() bool {
		ring := b.client.router.ring.Load()
		return ring != nil && len(appendUsable(nil, ring.members...)) == count
	})
}

// goesTo reports whether a call succeeds and reaches f.
func goesTo(t *testing.T, f *fake, call func() error) bool {
	t.Helper()
	before := len(f.received())
	must(t, call())
	return len(f.received()) > before
}

func putter(t *testing.T, b *Bucket) func() error {
	return func() error { return b.Put(t.Context(), "k", nil) }
}

func TestAKeyLiesWhereItsMD5Says(t *testing.T) {
	r := &ring{owners: make([][]*member, 1<<16)}
	// printf '\0\0\0\7default\0\0\0\1k' | md5sum
	equal(t, "value", r.partition(target{bucket: "default", key: "k"}), 0xa567)
	// printf '\0\0\0\10\377default\0\0\0\1k' | md5sum
	equal(t, "map", r.partition(target{bucket: "default", key: "k", isMap: true}), 0xa4df)
	equal(t, "the only one", (&ring{owners: make([][]*member, 1)}).partition(target{key: "k"}), 0)
}

func TestARingThatContradictsItselfIsNotUsed(t *testing.T) {
	nodes := []*pb.RingNode{{}}
	for _, wrong := range []*pb.RingReply{
		{},
		{Nodes: nodes, Partitions: 1},
		{Nodes: nodes, Partitions: 3, ReplicationFactor: 1, Owners: []uint32{0, 0, 0}},
		{Nodes: nodes, Partitions: 2, ReplicationFactor: 1, Owners: []uint32{0}},
		{Nodes: nodes, Partitions: 1, ReplicationFactor: 1, Owners: []uint32{1}},
	} {
		equal(t, wrong.String(), isSound(wrong), false)
	}
}

func TestARequestGoesToAnOwnerAndPrefersTheOwnZone(t *testing.T) {
	nodes := cluster(t, inTurn(), "a", "b", "c")
	for zone, owner := range map[string]int{"": 0, "b": 1, "c": 0} {
		b := connect(t, nodes[2].address, WithZone(zone))
		awaitUsable(t, b, 3)
		equal(t, "goes to the owner from zone "+zone, goesTo(t, nodes[owner], putter(t, b)), true)
	}
}

func TestUnderALeaderOnlyEventualReadsStayInTheZone(t *testing.T) {
	nodes := cluster(t, inTurn(), "a", "b", "c")
	nodes[0].changeRing(func(r *pb.RingReply) { r.Leader = "b" })
	b := connect(t, nodes[0].address, WithZone("c"))
	awaitUsable(t, b, 3)
	equal(t, "a put goes to the leader", goesTo(t, nodes[1], putter(t, b)), true)
	for mode, node := range map[ReadMode]int{Eventual: 2, Monotonic: 1, Linearizable: 1} {
		read := func() error {
			_, err := b.Siblings(t.Context(), "k", WithReadMode(mode))
			return err
		}
		equal(t, "a read goes where its mode says", goesTo(t, nodes[node], read), true)
	}
}

func TestAddressesOfAnotherNodeOrClusterGetNoRequest(t *testing.T) {
	nodes := cluster(t, inTurn(), "a", "b", "c")
	nodes[0].changeRing(func(r *pb.RingReply) { r.ClusterId = []byte("theirs") })
	nodes[1].changeRing(func(r *pb.RingReply) { r.AnsweredBy = "a" })
	b := connect(t, nodes[2].address)
	eventually(t, "both were asked again", func() bool { return nodes[0].wasProbed(2) && nodes[1].wasProbed(2) })
	equal(t, "goes to the given address", goesTo(t, nodes[2], putter(t, b)), true)
	equal(t, "requests elsewhere", len(nodes[0].received())+len(nodes[1].received()), 0)
}

func TestAHigherVersionInAReplyFetchesTheRing(t *testing.T) {
	nodes := cluster(t, func(context.Context, proto.Message) any { return &pb.PutReply{LayoutVersion: 2} }, "a", "b", "c")
	b := connect(t, nodes[1].address)
	awaitUsable(t, b, 3)
	left := b.client.router.ring.Load().members[1]
	// The given node lags behind the one that answers.
	nodes[0].changeRing(func(r *pb.RingReply) {
		r.Version, r.Nodes, r.Owners = 2, []*pb.RingNode{r.Nodes[2], r.Nodes[0]}, []uint32{0, 1}
	})
	eventually(t, "puts go to the new owner", func() bool { return goesTo(t, nodes[2], putter(t, b)) })
	eventually(t, "the node that left is forgotten", func() bool { return left.usable.Load() == nil })
}

func TestAnOwnerThatFailedIsUsedAgainWhenItAnswers(t *testing.T) {
	nodes := cluster(t, inTurn(errLost, errLost), "a", "b", "c")
	b := connect(t, nodes[2].address)
	awaitUsable(t, b, 3)
	equal(t, "goes on to the second owner", goesTo(t, nodes[1], putter(t, b)), true)
	eventually(t, "puts return to the first", func() bool { return goesTo(t, nodes[0], putter(t, b)) })
}

func TestNoCallFailsWhileTheGivenNodeAndAnOwnerStop(t *testing.T) {
	nodes := cluster(t, inTurn(), "a", "b", "c")
	b := connect(t, nodes[2].address)
	awaitUsable(t, b, 3)
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for len(nodes[1].received()) < 50 {
				if err := putter(t, b)(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	eventually(t, "puts are under way", func() bool { return len(nodes[0].received()) > 20 })
	nodes[2].server.Stop()
	nodes[0].server.Stop()
	callers.Wait()
	for _, err := range b.Keys(t.Context(), "") {
		must(t, err)
	}
}
