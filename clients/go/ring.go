// This file says which nodes a request should go to under one version of the layout.
// kv.proto defines the position of a key. A ring never changes once it is shared.

package driftkv

import (
	"crypto/md5"
	"encoding/binary"
	"math/bits"
	"slices"

	pb "driftkv.io/driftkv/driftkvv1"
)

// target is what decides where a request goes.
type target struct {
	bucket, key string
	// hasKey is false if all nodes are equally good, as for a listing.
	hasKey, isMap, isWrite bool
	mode                   ReadMode
}

type ring struct {
	version   uint64
	clusterID string
	// members has all nodes, and owners has those of each partition. The client's zone comes first.
	members []*member
	owners  [][]*member
	// leader is nil in a leaderless cluster.
	leader *member
	// local has the nodes in the client's zone.
	local []*member
}

// isSound reports whether a ring can be made of reply.
func isSound(reply *pb.RingReply) bool {
	isUnknown := func(index uint32) bool { return uint64(index) >= uint64(len(reply.Nodes)) }
	return bits.OnesCount32(reply.Partitions) == 1 && reply.ReplicationFactor > 0 &&
		uint64(len(reply.Owners)) == uint64(reply.Partitions)*uint64(reply.ReplicationFactor) &&
		!slices.ContainsFunc(reply.Owners, isUnknown)
}

// newRing makes the ring of a sound reply. members has one member for each of its nodes.
func newRing(reply *pb.RingReply, members []*member, zone string) *ring {
	r := &ring{version: reply.Version, clusterID: string(reply.ClusterId)}
	isLocal := func(index uint32) bool { return zone != "" && reply.Nodes[index].Zone == zone }
	localFirst := func(indices []uint32) []*member {
		var local, others []*member
		for _, index := range indices {
			if isLocal(index) {
				local = append(local, members[index])
			} else {
				others = append(others, members[index])
			}
		}
		return append(local, others...)
	}
	for owners := range slices.Chunk(reply.Owners, int(reply.ReplicationFactor)) {
		r.owners = append(r.owners, localFirst(owners))
	}
	var all []uint32
	for index, node := range reply.Nodes {
		all = append(all, uint32(index))
		if isLocal(uint32(index)) {
			r.local = append(r.local, members[index])
		}
		if reply.Leader != "" && node.Name == reply.Leader {
			r.leader = members[index]
		}
	}
	r.members = localFirst(all)
	return r
}

// appendBest appends the usable nodes that can serve t without forwarding it, the best one first.
func (r *ring) appendBest(nodes []*node, t target) []*node {
	if !t.hasKey {
		return nodes
	}
	if r.leader == nil {
		return appendUsable(nodes, r.owners[r.partition(t)]...)
	}
	if !t.isWrite && t.mode == Eventual && len(r.local) > 0 {
		// A key is always read at the same node, so that its reads do not go back in time.
		first := r.partition(t) % len(r.local)
		nodes = appendUsable(appendUsable(nodes, r.local[first:]...), r.local[:first]...)
	}
	return appendUsable(nodes, r.leader)
}

func (r *ring) partition(t target) int {
	var room [128]byte
	text := room[:0]
	if t.isMap {
		text = append(binary.BigEndian.AppendUint32(text, uint32(len(t.bucket)+1)), 0xFF)
	} else {
		text = binary.BigEndian.AppendUint32(text, uint32(len(t.bucket)))
	}
	text = append(text, t.bucket...)
	text = append(binary.BigEndian.AppendUint32(text, uint32(len(t.key))), t.key...)
	position := md5.Sum(text)
	return int(binary.BigEndian.Uint64(position[:]) >> (64 - bits.TrailingZeros(uint(len(r.owners)))))
}

// appendUsable appends the connections of those members that are well, until there are enough.
func appendUsable(nodes []*node, members ...*member) []*node {
	for _, m := range members {
		if len(nodes) >= candidatesEnough {
			break
		}
		if n := m.usable.Load(); n != nil && !n.hasFailed.Load() {
			nodes = appendNew(nodes, n)
		}
	}
	return nodes
}

func appendNew(nodes []*node, n *node) []*node {
	if slices.ContainsFunc(nodes, func(other *node) bool { return other.address == n.address }) {
		return nodes
	}
	return append(nodes, n)
}
