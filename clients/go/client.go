// This file makes, checks and closes a client. The client owns all connections and goroutines.

package driftkv

import (
	"context"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"

	pb "driftkv.io/driftkv/driftkvv1"
)

// Client talks to one cluster. It is safe for concurrent use, and so are its handles.
type Client struct {
	defaults    *settings
	credentials *credentials
	router      *router
	watches     watchPool
	// life ends with Close.
	life context.Context
	end  context.CancelFunc
	// hasLeader says whether the last read of an Update was answered under a leader.
	hasLeader atomic.Bool
}

// Connect returns a client of the cluster at addresses, which are one or more "host:port" with
// commas between them. With [WithCredentials] they may be empty, and the files host and port of the
// folder then name the address.
//
// Connect waits for no node, so it fails only if an address, an option or the folder is wrong.
func Connect(addresses string, options ...ClientOption) (*Client, error) {
	config := config{zone: os.Getenv("DRIFTKV_ZONE"), defaults: settings{timeout: DefaultTimeout}}
	config.dialer.lookUp = func(ctx context.Context, host string) ([]string, error) {
		return net.DefaultResolver.LookupHost(ctx, host)
	}
	for _, option := range options {
		option.configure(&config)
	}
	if err := config.defaults.check(); err != nil {
		return nil, err
	}
	c := &Client{defaults: &config.defaults}
	var err error
	if config.folder != nil {
		if c.credentials, err = openCredentials(*config.folder); err != nil {
			return nil, err
		}
		if addresses == "" {
			addresses = c.credentials.address()
		}
	}
	given, err := parseAddresses(addresses, c.credentials != nil)
	if err != nil {
		return nil, err
	}
	config.dialer.credentials = c.credentials
	if c.router, err = newRouter(given, config.zone, config.dialer); err != nil {
		return nil, err
	}
	c.life, c.end = context.WithCancel(context.Background())
	if !config.isUnrouted {
		c.router.start(c.life)
	}
	return c, nil
}

// Bucket returns the handle of a bucket, whose calls have these options. A bucket needs no
// declaration, and a handle costs no request. If name is empty, its calls fail with [ErrInvalidArgument].
func (c *Client) Bucket(name string, options ...Option) *Bucket {
	return &Bucket{client: c, name: name, settings: c.defaults.with(options)}
}

// Ping succeeds if a node says that it serves, and accepts the credentials. It does not show that a
// quorum can be reached. Like other calls, it tries until its time is over.
func (c *Client) Ping(ctx context.Context, options ...Option) error {
	s := c.defaults.with(options)
	call := call{settings: s, deadline: deadline(ctx, s), needsNoBucket: true}
	_, err := retry(ctx, c, call, func(ctx context.Context, a attempt) (*pb.RingReply, *Error) {
		state, failure := unary(ctx, a, a.conn.health.Check, &health.HealthCheckRequest{Service: pb.Kv_ServiceDesc.ServiceName})
		if failure != nil {
			return nil, failure
		}
		if state.Status != health.HealthCheckResponse_SERVING {
			return nil, &Error{Code: ErrNotReady, Message: a.conn.address + " does not serve"}
		}
		// Health is open to everybody, so it says nothing about the token.
		ring, failure := unary(ctx, a, a.conn.kv.GetRing, &pb.RingRequest{})
		if failure != nil && failure.transport == codes.Unimplemented {
			return nil, nil
		}
		return ring, failure
	})
	return err
}

// Close ends all calls, watches, connections and goroutines of the client. It may be called more than once,
// and always returns nil.
func (c *Client) Close() error {
	c.end()
	c.watches.close()
	c.router.close()
	return nil
}

func parseAddresses(addresses string, hasTLS bool) ([]string, error) {
	if addresses == "" {
		return nil, invalid("no address was given; name one, or credentials with the files host and port")
	}
	var parsed []string
	for text := range strings.SplitSeq(addresses, ",") {
		address := strings.TrimPrefix(strings.TrimSpace(text), "http://")
		if hasTLS {
			address = strings.TrimPrefix(address, "https://")
		}
		if !isAddress(address) {
			return nil, invalid("%q is not host:port", text)
		}
		parsed = append(parsed, address)
	}
	return parsed, nil
}

func isAddress(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || !isVisibleASCII(host) || strings.ContainsAny(host, "/?#@") {
		return false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0
}
