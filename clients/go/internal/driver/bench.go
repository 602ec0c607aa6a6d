// This file counts the requests that the client, or the generated stub alone, makes in a given time.

package main

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"driftkv.io/driftkv"
	pb "driftkv.io/driftkv/driftkvv1"
)

type request func(ctx context.Context, key string) error

func (d *driver) bench(ctx context.Context, c command) (any, error) {
	if c.KeyCount < 1 {
		return nil, errors.New("the bench needs keys")
	}
	if c.Via != "stub" {
		return measure(ctx, c, viaClient(d.client.Bucket(c.Bucket, c.options()...), c))
	}
	if len(d.addresses) == 0 {
		return nil, errors.New("the stub needs an address")
	}
	conn, err := grpc.NewClient("passthrough:///"+d.addresses[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return measure(ctx, c, viaStub(pb.NewKvClient(conn), c))
}

func viaClient(b *driftkv.Bucket, c command) request {
	value := c.value()
	return func(ctx context.Context, key string) error {
		if c.Kind == "put" {
			return b.Put(ctx, key, value)
		}
		if _, err := b.Get(ctx, key); !errors.Is(err, driftkv.ErrNotFound) {
			return err
		}
		return nil
	}
}

func viaStub(kv pb.KvClient, c command) request {
	value := c.value()
	return func(ctx context.Context, key string) (err error) {
		if c.Kind == "put" {
			_, err = kv.Put(ctx, &pb.PutRequest{Bucket: c.Bucket, Key: []byte(key), Value: value, Intent: pb.Intent_INTENT_OVERWRITE_ALL})
		} else {
			_, err = kv.Get(ctx, &pb.GetRequest{Bucket: c.Bucket, Key: []byte(key)})
		}
		return err
	}
}

func measure(ctx context.Context, c command, send request) (any, error) {
	var requests atomic.Int64
	var failure atomic.Pointer[error]
	var callers sync.WaitGroup
	began, duration := time.Now(), time.Duration(c.DurationMs)*time.Millisecond
	for caller := range c.Callers {
		callers.Go(func() {
			for index := caller * c.KeyCount / c.Callers; time.Since(began) < duration && failure.Load() == nil; index++ {
				if err := send(ctx, "k"+strconv.Itoa(index%c.KeyCount)); err != nil {
					failure.CompareAndSwap(nil, new(err))
					return
				}
				requests.Add(1)
			}
		})
	}
	callers.Wait()
	if err := failure.Load(); err != nil {
		return nil, *err
	}
	return object{"requests": requests.Load(), "elapsed_ms": time.Since(began).Milliseconds()}, nil
}
