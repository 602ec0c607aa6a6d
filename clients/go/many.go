// This file reads and writes many keys in one call. Each key is routed and repeated like a single
// request, but travels in a Session.

package driftkv

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	pb "driftkv.io/driftkv/driftkvv1"
)

// inFlightMax is how many keys of one call are worked on at a time.
const inFlightMax = 256

// KeysError says which keys of [Bucket.GetMany] or [Bucket.PutMany] have failed. All others have
// succeeded. [errors.Is] and [errors.As] look at the errors of all keys.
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
	failures := b.each(ctx, keys, s, func(index int, call call, via *sessions) (err error) {
		replies[index], err = b.read(ctx, call, via)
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
	failures := b.each(ctx, keys, b.settings.with(options), func(index int, call call, via *sessions) error {
		return b.put(ctx, call, values[keys[index]], write{intent: pb.Intent_INTENT_OVERWRITE_ALL}, via)
	})
	return keysError(keys, failures)
}

// each calls work for all keys, and returns the error of each. The time of a key begins with its turn,
// so a call may have any number of them. But if no key succeeds for a whole timeout, those that
// still wait are given up.
func (b *Bucket) each(ctx context.Context, keys []string, s *settings, work func(int, call, *sessions) error) []error {
	via := newSessions(ctx)
	defer via.close()
	failures := make([]error, len(keys))
	var turns, successes atomic.Int64
	var hopeless atomic.Pointer[Error]
	var workers sync.WaitGroup
	for range min(len(keys), inFlightMax) {
		workers.Go(func() {
			for index := int(turns.Add(1) - 1); index < len(keys); index = int(turns.Add(1) - 1) {
				if other := hopeless.Load(); other != nil {
					unsent := *other
					unsent.MaybeApplied = false
					failures[index] = &unsent
					continue
				}
				before := successes.Load()
				failures[index] = work(index, b.call(ctx, keys[index], s), via)
				if failure, ok := errors.AsType[*Error](failures[index]); !ok {
					successes.Add(1)
				} else if failure.cause != nil && successes.Load() == before {
					hopeless.Store(failure)
				}
			}
		})
	}
	workers.Wait()
	return failures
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
