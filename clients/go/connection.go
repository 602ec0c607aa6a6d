// This file has the connection to one address, and notes when something last came from there.
// gRPC opens it when it is first used, and again after a loss. redial.go decides what gRPC dials.

package driftkv

import (
	"context"
	"math"
	"net"
	"net/url"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	grpccredentials "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	pb "driftkv.io/driftkv/driftkvv1"
)

const (
	windowBytes = 8 << 20
	// connectTimeout is how long the lookup of a name may take, and then an attempt to connect.
	connectTimeout = 20 * time.Second
	// partBytesLeast is more than the pings and settings of HTTP/2, and less than a full packet.
	partBytesLeast = 512
)

// dialer has what all connections of a client are made with.
type dialer struct {
	credentials *credentials
	lookUp      func(ctx context.Context, host string) ([]string, error)
	// options lets tests replace the network.
	options []grpc.DialOption
}

type connection struct {
	address  string
	channel  *grpc.ClientConn
	kv       pb.KvClient
	health   health.HealthClient
	redialer redialer
	// heard is when the last reply came, or a part of a large one.
	heard moment
	// opened is when the last handshake ended.
	opened moment
}

func (d dialer) dial(address string) (*connection, error) {
	c := &connection{address: address}
	c.redialer.prepare(address, d.lookUp)
	security := insecure.NewCredentials()
	if d.credentials != nil {
		security = followingTLS{grpccredentials.NewTLS(nil), d.credentials}
	}
	target := url.URL{Scheme: c.redialer.Scheme(), Path: "/" + address}
	options := []grpc.DialOption{
		grpc.WithResolvers(&c.redialer),
		grpc.WithTransportCredentials(observing{security, c}),
		grpc.WithNoProxy(),
		// A retry of gRPC could not say is_retry.
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(0),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: pauseMax},
			MinConnectTimeout: connectTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second, PermitWithoutStream: true}),
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
	}
	channel, err := grpc.NewClient(target.String(), append(options, d.options...)...)
	if err != nil {
		return nil, invalid("cannot use the address %q: %v", address, err)
	}
	c.channel, c.kv, c.health = channel, pb.NewKvClient(channel), health.NewHealthClient(channel)
	return c, nil
}

// isQuietSince reports whether nothing has come since then, not even a handshake.
func (c *connection) isQuietSince(then time.Time) bool {
	return c.heard.get().Before(then) && c.opened.get().Before(then)
}

// probe sends a small request, and returns a function that waits and reports whether it was answered.
// What is sent later on this connection cannot hold it up.
func (c *connection) probe(ctx context.Context) (isAnswered func() bool) {
	stream, err := c.channel.NewStream(attempt{}.outgoing(ctx), &grpc.StreamDesc{}, health.Health_Check_FullMethodName)
	if err != nil || stream.SendMsg(&health.HealthCheckRequest{}) != nil {
		return func() bool { return false }
	}
	return func() bool {
		err := stream.RecvMsg(&health.HealthCheckResponse{})
		return err == nil || fromStatus(c.address, err, stream.Trailer(), true).isAnswer()
	}
}

func (c *connection) close() {
	// The only error says that the connection is closed already.
	_ = c.channel.Close()
}

// observing lets a connection see what is read after the handshake. A dialer of our own could do that
// too, but gRPC would then set no options on the socket.
type observing struct {
	grpccredentials.TransportCredentials
	owner *connection
}

func (o observing) Clone() grpccredentials.TransportCredentials { return o }

func (o observing) ClientHandshake(ctx context.Context, name string, raw net.Conn) (net.Conn, grpccredentials.AuthInfo, error) {
	conn, info, err := o.TransportCredentials.ClientHandshake(ctx, name, raw)
	if err != nil {
		return nil, nil, err
	}
	return &observed{Conn: conn, owner: o.owner}, info, nil
}

type observed struct {
	net.Conn
	owner  *connection
	isOpen bool
}

func (o *observed) Read(buffer []byte) (int, error) {
	count, err := o.Conn.Read(buffer)
	if count > 0 && !o.isOpen {
		o.isOpen = true
		o.owner.opened.setNow()
	} else if count >= partBytesLeast {
		o.owner.heard.setNow()
	}
	return count, err
}

// epoch lets a moment use the monotonic clock.
var epoch = time.Now()

// moment is a time that goroutines share. It begins as the start of the program.
type moment struct{ sinceEpoch atomic.Int64 }

func (m *moment) setNow() { m.sinceEpoch.Store(int64(time.Since(epoch))) }

func (m *moment) get() time.Time { return epoch.Add(time.Duration(m.sinceEpoch.Load())) }
