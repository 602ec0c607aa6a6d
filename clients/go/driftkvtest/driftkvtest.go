// Package driftkvtest gives each test its own bucket on a real node.
//
//	func TestCheckout(t *testing.T) {
//		carts := driftkvtest.Bucket(t)
//		...
//	}
//
// It runs "driftkv up --single", and finds that program in $DRIFTKV_PROGRAM or on the PATH. The node
// ends and deletes its data when the test process ends, even if that is killed.
//
// If $DRIFTKV_TEST_ENDPOINTS names nodes, they are used and none is started. $DRIFTKV_ENDPOINTS is
// ignored, because it may name production.
package driftkvtest

import (
	"crypto/rand"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"driftkv.io/driftkv"
)

// nameBytesMax is how much of the name of a test goes into that of its bucket.
const nameBytesMax = 40

// Node is a node for tests. [Start] makes it.
type Node struct {
	// Address is what [driftkv.Connect] takes.
	Address string
	// Client is closed when the test ends.
	Client *driftkv.Client
}

// Option is an option of [Start].
type Option func(*config)

type config struct {
	manifest string
	client   []driftkv.ClientOption
}

// WithManifest names the manifest that gives the node its buckets, mode and limits. It has no effect on
// the nodes of $DRIFTKV_TEST_ENDPOINTS.
func WithManifest(path string) Option {
	return func(c *config) { c.manifest = path }
}

// WithClientOptions gives options to the client of the node.
func WithClientOptions(options ...driftkv.ClientOption) Option {
	return func(c *config) { c.client = append(c.client, options...) }
}

// shared is the node of all calls of Bucket. It is never stopped, so it ends with this process.
var shared = sync.OnceValues(func() (*process, error) { return start("", patience) })

// Bucket returns a new, empty bucket on a node that all tests of this process share. It fails the test if
// the node does not start.
func Bucket(t testing.TB) *driftkv.Bucket {
	t.Helper()
	address := givenAddress()
	if address == "" {
		p, err := shared()
		check(t, err)
		address = p.address
	}
	return connect(t, address, nil).Bucket(t)
}

// Start starts a node that ends with the test and its subtests. It fails the test if that is impossible.
func Start(t testing.TB, options ...Option) *Node {
	t.Helper()
	var c config
	for _, option := range options {
		option(&c)
	}
	address := givenAddress()
	if address == "" {
		p, err := start(c.manifest, patience)
		check(t, err)
		t.Cleanup(func() { check(t, p.stop(patience)) })
		address = p.address
	}
	return connect(t, address, c.client)
}

// Bucket returns a new, empty bucket that is named after the test. For a bucket of the manifest, use the
// Client of the node.
func (n *Node) Bucket(t testing.TB) *driftkv.Bucket {
	return n.Client.Bucket(bucketName(t.Name()))
}

func givenAddress() string { return strings.TrimSpace(os.Getenv("DRIFTKV_TEST_ENDPOINTS")) }

func connect(t testing.TB, address string, options []driftkv.ClientOption) *Node {
	t.Helper()
	client, err := driftkv.Connect(address, options...)
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return &Node{Address: address, Client: client}
}

var unusual = regexp.MustCompile(`[^a-z0-9]+`)

func bucketName(test string) string {
	name := unusual.ReplaceAllString(strings.ToLower(test), "-")
	name = name[:min(len(name), nameBytesMax)]
	return strings.TrimLeft(strings.TrimRight(name, "-")+"-"+strings.ToLower(rand.Text()[:12]), "-")
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("driftkvtest: %v", err)
	}
}
