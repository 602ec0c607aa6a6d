// Package driftkv is the Go client of driftkv, a replicated key-value store.
//
// [Connect] returns a [Client], which a program shares among all its goroutines. [Client.Bucket]
// returns the handle for values, and [Bucket.Map], [Bucket.Counter] and [Bucket.Set] return those
// for data that many clients change at once.
//
//	client, err := driftkv.Connect("localhost:7400")
//	if err != nil {
//		return err
//	}
//	defer client.Close()
//	apples, err := client.Bucket("carts").Map("ada").Add(ctx, "apples", 2)
//
// # Retries
//
// Each call is repeated, also at other nodes, until it succeeds, its error is final, or its time is
// over. The nodes recognise a repeated write. They cannot recognise a new call, so look for
// [ErrMaybeApplied] before you repeat one that must not happen twice.
//
// # Routing
//
// The client learns in the background which nodes own which keys, and sends each request to an
// owner or to the leader. Where it cannot reach them, it uses the addresses that it was given.
//
// # Watching and testing
//
// [Bucket.Watch] yields the state of a key whenever it changes, and maps, counters and sets have a
// Watch too. The package [driftkv.io/driftkv/driftkvtest] gives each test a bucket on a real node.
//
// # Keys
//
// Keys and names are strings, and may hold any bytes. The name of a bucket must be UTF-8, and not empty.
package driftkv
