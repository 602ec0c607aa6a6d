// This file makes each call of the protocol with the client's public API.

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"driftkv.io/driftkv"
)

func call(ctx context.Context, b *driftkv.Bucket, c command) (any, error) {
	options := c.options()
	switch c.Op {
	case "get":
		value, err := b.Get(ctx, c.Key, options...)
		if errors.Is(err, driftkv.ErrNotFound) {
			return nil, nil
		}
		return text(value), err
	case "siblings":
		return siblings(ctx, b, c)
	case "put":
		return nil, b.Put(ctx, c.Key, c.value(), options...)
	case "create":
		return nil, b.Create(ctx, c.Key, c.value(), options...)
	case "delete":
		return nil, b.Delete(ctx, c.Key, options...)
	case "update":
		return update(ctx, b, c)
	case "keys":
		return collect(b.Keys(ctx, c.Prefix, options...))
	case "maps":
		return collect(b.Maps(ctx, c.Prefix, options...))
	case "items":
		return items(ctx, b, c)
	case "get_many":
		values, err := b.GetMany(ctx, c.Keys, options...)
		return outcomes(c.Keys, values, err)
	case "put_many":
		return putMany(ctx, b, c)
	case "delete_many":
		return outcomes(c.Keys, nil, b.DeleteMany(ctx, c.Keys, options...))
	case "bucket_clear":
		return b.Clear(ctx, c.Prefix, options...)
	}
	return callOnMap(ctx, b, c)
}

func callOnMap(ctx context.Context, b *driftkv.Bucket, c command) (any, error) {
	options := c.options()
	switch c.Op {
	case "map_add":
		return b.Map(c.Key, options...).Add(ctx, c.Name, c.Amount)
	case "map_put":
		return nil, b.Map(c.Key, options...).Put(ctx, c.Name, c.value())
	case "map_remove":
		return nil, b.Map(c.Key, options...).Remove(ctx, c.Names...)
	case "map_clear":
		return nil, b.Map(c.Key, options...).Clear(ctx)
	case "map_change":
		changes := driftkv.Changes{Put: map[string][]byte{}, Add: c.Add, Remove: c.Remove}
		for name, value := range c.Put {
			changes.Put[name] = []byte(value)
		}
		return b.Map(c.Key, options...).Apply(ctx, changes)
	case "map_get":
		entries, err := b.Map(c.Key, options...).Get(ctx)
		return entriesObject(entries), err
	case "map_expiries":
		_, expiries, err := b.Map(c.Key, options...).GetWithExpiries(ctx)
		return object{"fields": expiriesObject(expiries.Fields), "counts": expiriesObject(expiries.Counts)}, err
	case "counter_add_expiry":
		count, expiresAt, err := b.Counter(c.Key, options...).AddWithExpiry(ctx, c.Amount)
		return object{"count": count, "expires_at_ms": expiryMs(expiresAt)}, err
	case "counter_clear":
		return nil, b.Counter(c.Key, options...).Clear(ctx)
	case "set_clear":
		return nil, b.Set(c.Key, options...).Clear(ctx)
	case "counter_add":
		return b.Counter(c.Key, options...).Add(ctx, c.Amount)
	case "counter_get":
		return b.Counter(c.Key, options...).Get(ctx)
	case "set_add":
		return nil, b.Set(c.Key, options...).Add(ctx, c.Names...)
	case "set_remove":
		return nil, b.Set(c.Key, options...).Remove(ctx, c.Names...)
	case "set_get":
		members, err := b.Set(c.Key, options...).Members(ctx)
		return append([]string{}, members...), err
	}
	return callOnRange(ctx, b, c)
}

func callOnRange(ctx context.Context, b *driftkv.Bucket, c command) (any, error) {
	names := driftkv.Range{From: c.From, To: c.To, Prefix: c.Prefix, Reverse: c.Reverse, Limit: c.Limit, PageToken: c.PageToken}
	switch c.Op {
	case "map_page":
		page, err := b.Map(c.Key, c.options()...).Page(ctx, names)
		return pageObject(page), err
	case "set_page":
		page, err := b.Set(c.Key, c.options()...).Page(ctx, names)
		return pageObject(page), err
	case "map_pages":
		return collectPages(b.Map(c.Key, c.options()...).Pages(ctx, names))
	case "set_pages":
		return collectPages(b.Set(c.Key, c.options()...).Pages(ctx, names))
	}
	return nil, fmt.Errorf("there is no call %q", c.Op)
}

func siblings(ctx context.Context, b *driftkv.Bucket, c command) (any, error) {
	found, err := b.Siblings(ctx, c.Key, c.options()...)
	values, expiries := []any{}, []int64{}
	for _, sibling := range found.Values {
		values, expiries = append(values, text(sibling.Value)), append(expiries, expiryMs(sibling.ExpiresAt))
	}
	return object{"values": values, "expires_at_ms": expiries}, err
}

func update(ctx context.Context, b *driftkv.Bucket, c command) (any, error) {
	options := c.options()
	if c.Merge {
		options = append(options, driftkv.WithMerge(func(values [][]byte) ([]byte, error) {
			slices.SortFunc(values, bytes.Compare)
			return bytes.Join(values, []byte("+")), nil
		}))
	}
	var seen []any
	_, err := b.Update(ctx, c.Key, func(value []byte) ([]byte, error) {
		seen = append(seen, text(value))
		return c.value(), nil
	}, options...)
	return seen, err
}

func collect(keys iter.Seq2[string, error]) (any, error) {
	all := []string{}
	for key, err := range keys {
		if err != nil {
			return nil, err
		}
		all = append(all, key)
	}
	return all, nil
}

func collectPages[T any](pages iter.Seq2[driftkv.Page[T], error]) (any, error) {
	var all []any
	for page, err := range pages {
		if err != nil {
			return nil, err
		}
		all = append(all, pageObject(page)["items"])
	}
	return all, nil
}

func pageObject[T any](page driftkv.Page[T]) object {
	all := []any{}
	for _, item := range page.Items {
		switch entry, isEntry := any(item).(driftkv.Entry); {
		case !isEntry:
			all = append(all, item)
		case entry.Value == nil:
			all = append(all, []any{entry.Name, entry.Count})
		default:
			all = append(all, []any{entry.Name, text(entry.Value)})
		}
	}
	if page.NextPageToken == "" {
		return object{"items": all, "next_page_token": nil}
	}
	return object{"items": all, "next_page_token": page.NextPageToken}
}

func items(ctx context.Context, b *driftkv.Bucket, c command) (any, error) {
	all := object{}
	for item, err := range b.Items(ctx, c.Prefix, c.options()...) {
		if err != nil {
			return nil, err
		}
		all[item.Key] = text(item.Value)
	}
	return all, nil
}

func putMany(ctx context.Context, b *driftkv.Bucket, c command) (any, error) {
	var keys []string
	values := map[string][]byte{}
	for _, pair := range c.Pairs {
		keys, values[pair[0]] = append(keys, pair[0]), []byte(pair[1])
	}
	return outcomes(keys, nil, b.PutMany(ctx, values, c.options()...))
}

// outcomes returns the result of each key of a call with many.
func outcomes(keys []string, values map[string][]byte, err error) (any, error) {
	var failed map[string]error
	if some, ok := errors.AsType[*driftkv.KeysError](err); ok {
		failed, err = some.Failed, nil
	}
	all := []object{}
	for _, key := range keys {
		all = append(all, outcome(text(values[key]), failed[key]))
	}
	return all, err
}

func entriesObject(entries driftkv.Entries) any {
	fields := object{}
	for name, value := range entries.Fields {
		fields[name] = text(value)
	}
	return object{"fields": fields, "counts": entries.Counts}
}

func expiriesObject(expiries map[string]time.Time) object {
	all := object{}
	for name, expiresAt := range expiries {
		all[name] = expiryMs(expiresAt)
	}
	return all
}

func expiryMs(expiresAt time.Time) int64 {
	if expiresAt.IsZero() {
		return 0
	}
	return expiresAt.UnixMilli()
}
