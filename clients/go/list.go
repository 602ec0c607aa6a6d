// This file iterates over the pages of a listing.

package driftkv

import (
	"context"
	"iter"
	"strings"

	pb "driftkv.io/driftkv/driftkvv1"
)

// Item is a key with its value.
type Item struct {
	Key   string
	Value []byte
}

// Keys iterates over the keys that begin with prefix and have a value. It leaves out maps.
//
// The keys are not sorted, and a listing is no snapshot. Pages are fetched as the loop needs them,
// and a prefix does not make that faster. An error is the last thing that the loop gets.
func (b *Bucket) Keys(ctx context.Context, prefix string, options ...Option) iter.Seq2[string, error] {
	return keysOf(b.list(ctx, prefix, listing{hasValueKeys: true}, b.settings.with(options)))
}

// Maps is like [Bucket.Keys], but iterates over the keys of the maps, counters and sets.
func (b *Bucket) Maps(ctx context.Context, prefix string, options ...Option) iter.Seq2[string, error] {
	return keysOf(b.list(ctx, prefix, listing{hasMapKeys: true}, b.settings.with(options)))
}

func keysOf(all iter.Seq2[*pb.ListedKey, error]) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for listed, err := range all {
			if !yield(string(listed.GetKey()), err) {
				return
			}
		}
	}
}

// Items is like [Bucket.Keys], but has the values too. It treats siblings as [Bucket.Get] does, so
// a key may come with a [*SiblingsError] or the error of the merge, and no value. The loop may go on
// after these errors, but after no other.
func (b *Bucket) Items(ctx context.Context, prefix string, options ...Option) iter.Seq2[Item, error] {
	s := b.settings.with(options)
	return func(yield func(Item, error) bool) {
		for listed, err := range b.list(ctx, prefix, listing{hasValueKeys: true, hasValues: true}, s) {
			item := Item{Key: string(listed.GetKey())}
			if err == nil {
				item.Value, err = only(item.Key, listed.Values, s)
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

// listing says what a listing yields.
type listing struct{ hasValueKeys, hasMapKeys, hasValues bool }

func (b *Bucket) list(ctx context.Context, prefix string, l listing, s *settings) iter.Seq2[*pb.ListedKey, error] {
	return func(yield func(*pb.ListedKey, error) bool) {
		var token []byte
		for {
			call := call{target: target{bucket: b.name, key: prefix}, settings: s, deadline: deadline(ctx, s)}
			page, err := retry(ctx, b.client, call, func(ctx context.Context, a attempt) (*pb.ListReply, *Error) {
				// Without WithMaps and WithRedis, a node refuses to list the values of a bucket that has those.
				return unary(ctx, a, a.conn.kv.List, &pb.ListRequest{
					Bucket: b.name, Prefix: []byte(prefix), PageToken: token,
					R: uint32(s.r), WithValues: l.hasValues, WithMaps: l.hasValues || l.hasMapKeys, WithRedis: l.hasValues,
					WithRedisCollections: l.hasValues,
				})
			})
			if err != nil {
				yield(nil, err)
				return
			}
			for _, listed := range page.Keys {
				isWanted := (listed.IsMap && l.hasMapKeys) || (!listed.IsMap && !listed.IsRedis && l.hasValueKeys)
				// A node that does not know the field prefix returns all keys.
				if isWanted && strings.HasPrefix(string(listed.Key), prefix) && !yield(listed, nil) {
					return
				}
			}
			if token = page.NextPageToken; len(token) == 0 {
				return
			}
		}
	}
}
