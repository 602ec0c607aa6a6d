package driftkv

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	pb "driftkv.io/driftkv/driftkvv1"
)

// instant answers without a connection.
type instant struct{ pb.KvClient }

func (instant) Get(context.Context, *pb.GetRequest, ...grpc.CallOption) (*pb.GetReply, error) {
	return holding("value"), nil
}

// BenchmarkRoutedGet measures what the client does around the stub.
func BenchmarkRoutedGet(b *testing.B) {
	bucket := connect(b, serve(b, inTurn()).address, WithoutRouting())
	reply := &pb.RingReply{Partitions: 1, ReplicationFactor: 3, Owners: []uint32{0, 1, 2}}
	var members []*member
	for _, name := range numbers(5) {
		m := &member{}
		m.usable.Store(&node{connection: &connection{address: name, kv: instant{}}})
		members, reply.Nodes = append(members, m), append(reply.Nodes, &pb.RingNode{})
	}
	bucket.client.router.ring.Store(newRing(reply, members, ""))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := bucket.Get(context.Background(), "key"); err != nil {
			b.Fatal(err)
		}
	}
}
