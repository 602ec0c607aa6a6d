// This file reads, writes and deletes many keys in one call. Each key is routed and repeated like a
// single request, but travels in a Session.

package driftkv

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

const (
	// replyBytesFirst is the size that is assumed for the reply to a get before the first one.
	replyBytesFirst = 16 << 10
	// clearKeysMax is how many listed keys Clear deletes at a time.
	clearKeysMax = 1000
)

// KeysError says which keys of [Bucket.GetMany], [Bucket.PutMany] or [Bucket.DeleteMany] have failed.
// All others have succeeded. [errors.Is] and [errors.As] look at the errors of all keys.
type KeysError struct {
	// Failed has the error that a single call would have returned, for each key that failed.
	Failed map[string]error
}

// Error counts the keys that failed, and shows the error of the first one.
func (e *KeysError) Error() string {
	if len(e.Failed) == 0 {
		return "driftkv: no key failed"
	}
	first := slices.Min(slices.Collect(maps.Keys(e.Failed)))
	return fmt.Sprintf("driftkv: %d of the keys failed, such as %q: %v", len(e.Failed), first, e.Failed[first])
}

// Unwrap returns the errors in the order of their keys.
func (e *KeysError) Unwrap() []error {
	var all []error
	for _, key := range slices.Sorted(maps.Keys(e.Failed)) {
		all = append(all, e.Failed[key])
	}
	return all
}

// GetMany returns the values of those keys that have one. It treats siblings as [Bucket.Get] does,
// and merges one key at a time. If some keys fail, it returns the values of the others and a [*KeysError].
func (b *Bucket) GetMany(ctx context.Context, keys []string, options ...Option) (map[string][]byte, error) {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	s := b.settings.with(options)
	replies := make([]*pb.GetReply, len(keys))
	var expected atomic.Int64
	expected.Store(replyBytesFirst)
	size := func(index int) int { return len(keys[index]) + int(expected.Load()) }
	failures := b.each(ctx, keys, s, size, func(index int, call call) (err error) {
		if replies[index], err = b.read(ctx, call); err == nil {
			// A few small replies do not prove that the large ones are over.
			expected.Store(max(int64(proto.Size(replies[index])), expected.Load()*7/8))
		}
		return err
	})
	found := make(map[string][]byte, len(keys))
	for index, key := range keys {
		if len(replies[index].GetSiblings()) == 0 {
			continue
		}
		if value, err := only(key, valuesOf(replies[index]), s); err != nil {
			failures[index] = err
		} else {
			found[key] = value
		}
	}
	return found, keysError(keys, failures)
}

// PutMany is a [Bucket.Put] of each key. It is no transaction. If some keys fail, the others are
// written all the same, and the error is a [*KeysError].
func (b *Bucket) PutMany(ctx context.Context, values map[string][]byte, options ...Option) error {
	keys := slices.Collect(maps.Keys(values))
	size := func(index int) int { return len(keys[index]) + len(values[keys[index]]) }
	failures := b.each(ctx, keys, b.settings.with(options), size, func(index int, call call) error {
		return b.put(ctx, call, values[keys[index]], write{intent: pb.Intent_INTENT_OVERWRITE_ALL})
	})
	return keysError(keys, failures)
}

// DeleteMany is a [Bucket.Delete] of each key, and fails as [Bucket.PutMany] does.
func (b *Bucket) DeleteMany(ctx context.Context, keys []string, options ...Option) error {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	return keysError(keys, b.deleteEach(ctx, keys, b.settings.with(options), func(int) bool { return false }))
}

// Clear deletes the values, maps, counters and sets whose keys begin with prefix, and returns their
// number. The empty prefix empties the bucket.
//
// Clear lists the keys, so it is not atomic, and what is written meanwhile may stay. After an error
// it returns how many it has deleted, and may be repeated.
func (b *Bucket) Clear(ctx context.Context, prefix string, options ...Option) (int, error) {
	s, count := b.settings.with(options), 0
	var keys []string
	var isMap []bool
	flush := func() error {
		failures := b.deleteEach(ctx, keys, s, func(index int) bool { return isMap[index] })
		for _, failure := range failures {
			if failure == nil {
				count++
			}
		}
		err := keysError(keys, failures)
		keys, isMap = nil, nil
		return err
	}
	for listed, err := range b.list(ctx, prefix, listing{hasValueKeys: true, hasMapKeys: true}, s) {
		if err != nil {
			return count, err
		}
		if keys, isMap = append(keys, string(listed.Key)), append(isMap, listed.IsMap); len(keys) == clearKeysMax {
			if err := flush(); err != nil {
				return count, err
			}
		}
	}
	err := flush()
	return count, err
}

func (b *Bucket) deleteEach(ctx context.Context, keys []string, s *settings, isMap func(index int) bool) []error {
	size := func(index int) int { return len(keys[index]) }
	return b.each(ctx, keys, s, size, func(index int, call call) error {
		if isMap(index) {
			_, err := b.updateMap(ctx, call, nil, true)
			return err
		}
		return b.delete(ctx, call, write{intent: pb.Intent_INTENT_OVERWRITE_ALL})
	})
}

// keysError returns nil if no key has failed.
func keysError(keys []string, failures []error) error {
	failed := map[string]error{}
	for index, err := range failures {
		if err != nil {
			failed[keys[index]] = err
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return &KeysError{Failed: failed}
}
