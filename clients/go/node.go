// This file has the connection to one address, and one attempt of a unary call on it.

package driftkv

import (
	"context"
	"math"
	"net/url"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	grpccredentials "google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	pb "driftkv.io/driftkv/driftkvv1"
)

const (
	windowBytes    = 8 << 20
	connectTimeout = 2 * time.Second
)

// node is the connection to one address. It opens when it is first used, and again after a loss.
type node struct {
	address string
	conn    *grpc.ClientConn
	kv      pb.KvClient
	// hasFailed is set by an attempt that fails because of the node, and cleared by one that succeeds.
	hasFailed atomic.Bool
	// alarm tells the goroutine that watches this node of a failure. Given addresses have none.
	alarm atomic.Pointer[context.CancelFunc]
}

func dial(address string, from *credentials) (*node, error) {
	security := insecure.NewCredentials()
	if from != nil {
		security = followingTLS{grpccredentials.NewTLS(nil), from}
	}
	// With this scheme, the name is looked up anew for each connection.
	target := url.URL{Scheme: "passthrough", Path: "/" + address}
	conn, err := grpc.NewClient(target.String(),
		grpc.WithTransportCredentials(security),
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
	)
	if err != nil {
		return nil, invalid("cannot use the address %q: %v", address, err)
	}
	return &node{address: address, conn: conn, kv: pb.NewKvClient(conn)}, nil
}

func (n *node) failed() {
	n.hasFailed.Store(true)
	if alarm := n.alarm.Load(); alarm != nil {
		(*alarm)()
	}
}

func (n *node) answered() {
	if n.hasFailed.Load() {
		n.hasFailed.Store(false)
	}
}

func (n *node) close() {
	// The only error says that the connection is closed already.
	_ = n.conn.Close()
}

// attempt says where one attempt of a request goes, and what it tells the node about itself.
type attempt struct {
	node               *node
	token, traceparent string
	isRetry            bool
	timeoutMs          uint32
}

func (a attempt) options(s *settings) *pb.Options {
	return &pb.Options{R: uint32(s.r), W: uint32(s.w), TimeoutMs: a.timeoutMs}
}

// outgoing returns ctx with our metadata alone. What the caller's context has is meant for other services.
func (a attempt) outgoing(ctx context.Context) context.Context {
	var md metadata.MD
	if a.token != "" || a.traceparent != "" {
		md = metadata.MD{}
	}
	if a.token != "" {
		md["authorization"] = []string{"Bearer " + a.token}
	}
	if a.traceparent != "" {
		md["traceparent"] = []string{a.traceparent}
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// unary makes one attempt with a method of the node's stub.
func unary[Request, Reply any](
	ctx context.Context, a attempt, method func(context.Context, Request, ...grpc.CallOption) (Reply, error), request Request,
) (Reply, *Error) {
	var seen struct {
		trailer metadata.MD
		peer    peer.Peer
	}
	reply, err := method(a.outgoing(ctx), request, grpc.Trailer(&seen.trailer), grpc.Peer(&seen.peer))
	if err != nil {
		// gRPC names a peer only if the call got a stream, and nothing is sent without one.
		return reply, fromStatus(a.node.address, err, seen.trailer, seen.peer.Addr != nil)
	}
	return reply, nil
}

// traceparent returns the W3C name of the span that a call is part of, or nothing.
func traceparent(ctx context.Context, s *settings) string {
	if s.traceparent != "" {
		return s.traceparent
	}
	span := trace.SpanContextFromContext(ctx)
	if !span.IsValid() {
		return ""
	}
	return "00-" + span.TraceID().String() + "-" + span.SpanID().String() + "-" + span.TraceFlags().String()
}
