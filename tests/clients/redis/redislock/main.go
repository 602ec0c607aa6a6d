// Command redislock lets several goroutines raise one counter under a lock, and prints the result.
// Each reads the counter and then writes it, so two holders at once would lose an increment.
//
//	redislock URL GOROUTINES ROUNDS
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewClient(must(redis.ParseURL(os.Args[1])))
	ctx := context.Background()
	check(client.Set(ctx, "counter", 0, 0).Err())
	var group sync.WaitGroup
	for range must(strconv.Atoi(os.Args[2])) {
		group.Go(func() {
			for range must(strconv.Atoi(os.Args[3])) {
				increment(ctx, client)
			}
		})
	}
	group.Wait()
	fmt.Println("counter:", must(client.Get(ctx, "counter").Int()))

	lock := must(redislock.Obtain(ctx, client, "lock", time.Minute, nil))
	_, err := redislock.Obtain(ctx, client, "lock", time.Minute, nil)
	fmt.Println("a second holder is refused:", errors.Is(err, redislock.ErrNotObtained))
	check(lock.Refresh(ctx, time.Hour, nil))
	fmt.Println("a refresh extends it:", must(lock.TTL(ctx)) > time.Minute)
	check(lock.Release(ctx))
	fmt.Println("a second release is refused:", errors.Is(lock.Release(ctx), redislock.ErrLockNotHeld))
}

func increment(ctx context.Context, client *redis.Client) {
	patient := &redislock.Options{RetryStrategy: redislock.LinearBackoff(50 * time.Millisecond)}
	lock := must(redislock.Obtain(ctx, client, "lock", time.Minute, patient))
	count := must(client.Get(ctx, "counter").Int())
	check(client.Set(ctx, "counter", count+1, 0).Err())
	check(lock.Release(ctx))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
