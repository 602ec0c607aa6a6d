package driftkv_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"driftkv.io/driftkv"
)

var (
	ctx    = context.Background()
	bucket *driftkv.Bucket
)

func Example() {
	client, err := driftkv.Connect("localhost:7400")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	apples, err := client.Bucket("carts").Map("ada").Add(context.Background(), "apples", 2)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(apples)
}

func ExampleWithCredentials() {
	client, err := driftkv.Connect("", driftkv.WithCredentials("/run/secrets/shop"), driftkv.WithTimeout(time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
}

func ExampleBucket_Get() {
	switch note, err := bucket.Get(ctx, "note"); {
	case errors.Is(err, driftkv.ErrNotFound):
		fmt.Println("there is no note")
	case err != nil:
		log.Fatal(err)
	default:
		fmt.Printf("%s\n", note)
	}
}

func ExampleBucket_Update() {
	// The value is the latest day on which Ada came, so the greatest sibling is the right one.
	latest := func(days [][]byte) ([]byte, error) { return slices.MaxFunc(days, bytes.Compare), nil }
	_, err := bucket.Update(ctx, "ada", func(day []byte) ([]byte, error) {
		return latest([][]byte{day, []byte(time.Now().Format(time.DateOnly))})
	}, driftkv.WithMerge(latest))
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleBucket_Items() {
	for item, err := range bucket.Items(ctx, "user/") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: %s\n", item.Key, item.Value)
	}
}

func ExampleBucket_PutMany() {
	err := bucket.PutMany(ctx, map[string][]byte{"tea": []byte("3.20"), "rice": []byte("1.90")})
	if some, ok := errors.AsType[*driftkv.KeysError](err); ok {
		for key, err := range some.Failed {
			fmt.Println(key, err)
		}
	}
}

func ExampleMap_Apply() {
	counts, err := bucket.Map("ada", driftkv.WithTTL(24*time.Hour)).Apply(ctx, driftkv.Changes{
		Add:    map[string]int64{"pears": 3},
		Remove: []string{"apples"},
	})
	switch {
	case errors.Is(err, driftkv.ErrMaybeApplied):
		fmt.Println("look at your cart before you try again")
	case err != nil:
		log.Fatal(err)
	default:
		fmt.Println(counts["pears"])
	}
}

func ExampleBucket_Watch() {
	for flags, err := range bucket.Watch(ctx, "flags") {
		if err != nil {
			log.Fatal(err)
		}
		for _, sibling := range flags.Values {
			fmt.Printf("%s\n", sibling.Value)
		}
	}
}
