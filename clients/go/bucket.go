// This file reads and writes single values.

package driftkv

import (
	"bytes"
	"context"
	"slices"
	"time"

	pb "driftkv.io/driftkv/driftkvv1"
)

// Bucket is the handle of one bucket. [Client.Bucket] makes it.
type Bucket struct {
	client   *Client
	name     string
	settings *settings
}

// Siblings is all values of a key.
type Siblings struct {
	// Values is empty if the key has no value. Concurrent writes leave more than one.
	Values []Sibling
	// Context covers these values. A request of the package driftkvv1 that carries it replaces just them.
	Context []byte
}

// Sibling is one value of a key.
type Sibling struct {
	Value []byte
	// ExpiresAt is the zero time if the value never expires.
	ExpiresAt time.Time
}

// Name returns the name of the bucket.
func (b *Bucket) Name() string { return b.name }

// Get returns the value of a key, which is never nil. The error is [ErrNotFound] if the key has no
// value, and a [*SiblingsError] if it has several, even equal ones. With [WithMerge] it returns
// their merge instead, and does not write that back.
func (b *Bucket) Get(ctx context.Context, key string, options ...Option) ([]byte, error) {
	s := b.settings.with(options)
	reply, err := b.read(ctx, b.call(ctx, key, s))
	if err != nil {
		return nil, err
	}
	return only(key, valuesOf(reply), s)
}

// Siblings returns all values of a key. It is no error if there are none.
func (b *Bucket) Siblings(ctx context.Context, key string, options ...Option) (Siblings, error) {
	reply, err := b.read(ctx, b.call(ctx, key, b.settings.with(options)))
	if err != nil {
		return Siblings{}, err
	}
	return siblingsOf(reply), nil
}

// Put replaces all values of the key with value. To change a value, use [Bucket.Update], because
// a Get followed by a Put loses what others write between the two.
func (b *Bucket) Put(ctx context.Context, key string, value []byte, options ...Option) error {
	call := b.call(ctx, key, b.settings.with(options))
	return b.put(ctx, call, value, write{intent: pb.Intent_INTENT_OVERWRITE_ALL})
}

// Create writes value unless the key has one, and fails with [ErrAlreadyExists] otherwise. Only a
// leader makes that exact. Without one, two concurrent calls may both succeed and leave siblings.
func (b *Bucket) Create(ctx context.Context, key string, value []byte, options ...Option) error {
	call := b.call(ctx, key, b.settings.with(options))
	return b.put(ctx, call, value, write{intent: pb.Intent_INTENT_CREATE_ONLY})
}

// Delete deletes all values of the key. It is no error if there are none. A map, counter or set
// of the same key is separate and stays. [Map.Clear] removes it.
func (b *Bucket) Delete(ctx context.Context, key string, options ...Option) error {
	call := b.call(ctx, key, b.settings.with(options))
	return b.delete(ctx, call, write{intent: pb.Intent_INTENT_OVERWRITE_ALL})
}

// write says what a put or a delete replaces.
type write struct {
	intent  pb.Intent
	context []byte
	// keptExpiryMs takes the place of the time to live, unless it is nil. Zero means never.
	keptExpiryMs *uint64
}

func (w write) ttlMs(s *settings) *uint64 {
	if w.keptExpiryMs == nil {
		return s.ttlMs()
	}
	if *w.keptExpiryMs == 0 {
		return new(uint64(0))
	}
	// At least a millisecond is left, because 0 would mean for ever.
	now := uint64(time.Now().UnixMilli())
	return new(max(*w.keptExpiryMs, now+1) - now)
}

// call returns a call for key that begins now.
func (b *Bucket) call(ctx context.Context, key string, s *settings) call {
	target := target{bucket: b.name, key: key, hasKey: true, mode: s.mode}
	return call{target: target, settings: s, deadline: deadline(ctx, s)}
}

func (b *Bucket) read(ctx context.Context, call call) (*pb.GetReply, error) {
	return retry(ctx, b.client, call, func(ctx context.Context, a attempt) (*pb.GetReply, *Error) {
		request := call.getRequest(a)
		if !call.isInSession() {
			return unary(ctx, a, a.conn.kv.Get, request)
		}
		message := &pb.SessionRequest{Request: &pb.SessionRequest_Get{Get: request}}
		return inSession(ctx, call.turn.batch, a, message, (*pb.SessionReply).GetGet)
	})
}

func (b *Bucket) put(ctx context.Context, call call, value []byte, w write) error {
	call.target.isWrite, call.payloadBytes = true, len(value)
	id := newRequestID()
	_, err := retry(ctx, b.client, call, func(ctx context.Context, a attempt) (*pb.PutReply, *Error) {
		request := &pb.PutRequest{
			Bucket: b.name, Key: []byte(call.target.key), Value: value,
			Context: w.context, Intent: w.intent, TtlMs: w.ttlMs(call.settings),
			RequestId: id, IsRetry: a.isRetry, Options: a.options(call.settings), WaitFor: call.settings.waitFor,
		}
		if !call.isInSession() {
			return unary(ctx, a, a.conn.kv.Put, request)
		}
		message := &pb.SessionRequest{Request: &pb.SessionRequest_Put{Put: request}}
		return inSession(ctx, call.turn.batch, a, message, (*pb.SessionReply).GetPut)
	})
	return err
}

func (b *Bucket) delete(ctx context.Context, call call, w write) error {
	call.target.isWrite = true
	id := newRequestID()
	_, err := retry(ctx, b.client, call, func(ctx context.Context, a attempt) (*pb.PutReply, *Error) {
		request := &pb.DeleteRequest{
			Bucket: b.name, Key: []byte(call.target.key), Context: w.context, Intent: w.intent,
			RequestId: id, IsRetry: a.isRetry, Options: a.options(call.settings), WaitFor: call.settings.waitFor,
		}
		if !call.isInSession() {
			return unary(ctx, a, a.conn.kv.Delete, request)
		}
		message := &pb.SessionRequest{Request: &pb.SessionRequest_Delete{Delete: request}}
		return inSession(ctx, call.turn.batch, a, message, (*pb.SessionReply).GetPut)
	})
	return err
}

func (c call) getRequest(a attempt) *pb.GetRequest {
	return &pb.GetRequest{
		Bucket: c.target.bucket, Key: []byte(c.target.key),
		Mode: pb.ReadMode(c.target.mode), Options: a.options(c.settings),
	}
}

func siblingsOf(reply *pb.GetReply) Siblings {
	siblings := Siblings{Context: reply.GetContext()}
	for _, sibling := range reply.GetSiblings() {
		siblings.Values = append(siblings.Values, Sibling{present(sibling.Value), expiry(sibling.ExpiresAtMs)})
	}
	return siblings
}

// expiry returns the zero time for what never expires.
func expiry(ms uint64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(ms))
}

func valuesOf(reply *pb.GetReply) [][]byte {
	values := make([][]byte, len(reply.Siblings))
	for index, sibling := range reply.Siblings {
		values[index] = sibling.Value
	}
	return values
}

// only returns the one value of a key, or the merge of its siblings. Equal siblings stay apart,
// because each may stand for a change of its own. It reorders values.
func only(key string, values [][]byte, s *settings) ([]byte, error) {
	switch len(values) {
	case 0:
		return nil, ErrNotFound
	case 1:
		return present(values[0]), nil
	}
	slices.SortFunc(values, bytes.Compare)
	for index, value := range values {
		values[index] = present(value)
	}
	if s.merge == nil {
		return nil, &SiblingsError{Key: key, Values: values}
	}
	value, err := s.merge(values)
	if err != nil {
		return nil, err
	}
	return present(value), nil
}

// present returns an empty value in the place of nil, which stands for no value.
func present(value []byte) []byte {
	if value == nil {
		return []byte{}
	}
	return value
}
