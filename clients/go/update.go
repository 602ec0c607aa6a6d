// This file has the read, merge, change and write that replaces only what it has read.
// A write is made anew only after a definite refusal, so one call changes a key at most once.

package driftkv

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	pb "driftkv.io/driftkv/driftkvv1"
)

// conflictPauseMax is shorter than other pauses, or a client that has often lost would hardly get a turn.
const conflictPauseMax = 200 * time.Millisecond

// Update replaces the value of a key with what change makes of it, and returns the new value.
// change gets nil if the key has no value, and returns nil to delete it. An empty value is not nil.
//
// Without a leader, change is called once. What another client writes meanwhile stays as a sibling.
// The next Update gives such siblings to the function of [WithMerge] first, or fails with a
// [*SiblingsError] if there is none. Under a leader there are no siblings. Update then begins
// again after a conflict, so change may be called several times.
//
// The exception is a bucket where the last write wins. Without a leader, Update loses concurrent
// writes there. To count, use a [Counter] in any bucket.
//
// A [WithTTL] of the call, the handle or the client applies. Without one, the value keeps its
// expiry, or the latest one of its siblings.
//
// An error of change or merge is returned as it is, and nothing is written then. After
// [ErrMaybeApplied], call Update again only if it does no harm to make the change twice.
func (b *Bucket) Update(
	ctx context.Context, key string, change func(value []byte) ([]byte, error), options ...Option,
) ([]byte, error) {
	call := b.call(ctx, key, b.settings.with(options))
	for conflicts := 1; ; conflicts++ {
		read, err := b.readNewest(ctx, call)
		if err != nil {
			return nil, err
		}
		value, err := merged(call, read)
		if err != nil {
			return nil, err
		}
		if value, err = change(value); err != nil {
			return nil, err
		}
		if err = b.replace(ctx, call, read, value); err == nil {
			return value, nil
		}
		failure, ok := errors.AsType[*Error](err)
		if !ok || failure.MaybeApplied || (failure.Code != ErrConflict && failure.Code != ErrAlreadyExists) {
			return nil, err
		}
		if !b.client.pause(ctx, rand.N(jittered(pauseFirst, conflictPauseMax, conflicts)), call.deadline) {
			failure.Code = ErrConflict
			return nil, b.client.givenUp(ctx, failure)
		}
	}
}

// readNewest reads linearizably under a leader, and as the settings say otherwise.
func (b *Bucket) readNewest(ctx context.Context, call call) (*pb.GetReply, error) {
	if b.client.hasLeader.Load() {
		linearizable := call
		linearizable.target.mode = Linearizable
		// The address may lead to a new cluster by now, which has no leader and refuses this mode.
		if reply, err := b.read(ctx, linearizable); !errors.Is(err, ErrInvalidArgument) {
			return reply, err
		}
	}
	reply, err := b.read(ctx, call)
	if err != nil {
		return nil, err
	}
	b.client.hasLeader.Store(reply.By != nil)
	if reply.By == nil || call.target.mode != Eventual {
		return reply, nil
	}
	call.target.mode = Linearizable
	return b.read(ctx, call)
}

// merged returns the one value of what was read, or nil if there is none.
func merged(call call, read *pb.GetReply) ([]byte, error) {
	if len(read.Siblings) == 0 {
		return nil, nil
	}
	return only(call.target.key, valuesOf(read), call.settings)
}

// replace writes value, or deletes if that is nil. It replaces what was read and nothing else.
func (b *Bucket) replace(ctx context.Context, call call, read *pb.GetReply, value []byte) error {
	w := write{context: read.Context}
	switch isAbsent := len(read.Siblings) == 0; {
	case value == nil && isAbsent:
		return nil
	case value == nil:
		return b.delete(ctx, call, w)
	case isAbsent && read.By != nil:
		// A leader would let a put without a context replace whatever was written since.
		w = write{intent: pb.Intent_INTENT_CREATE_ONLY}
	case !isAbsent && !call.settings.hasTTL:
		w.keptExpiryMs = new(latestExpiryMs(read.Siblings))
	}
	return b.put(ctx, call, value, w)
}

// latestExpiryMs returns zero if one of the siblings never expires.
func latestExpiryMs(siblings []*pb.Sibling) (latest uint64) {
	for _, sibling := range siblings {
		if sibling.ExpiresAtMs == 0 {
			return 0
		}
		latest = max(latest, sibling.ExpiresAtMs)
	}
	return latest
}
