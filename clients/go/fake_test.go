// This file has nodes whose answers a test decides. clients/scenarios.yaml tests against real ones.

package driftkv

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthserver "google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

// patience is longer than anything takes on a busy machine.
const patience = time.Minute

// errLost ends a call as a broken connection would.
var errLost = status.Error(codes.Unavailable, "the connection is lost")

// answer decides a request. It returns a reply, a *pb.Error, an error of gRPC, or nil for an empty reply.
type answer func(ctx context.Context, request proto.Message) any

type fake struct {
	pb.UnimplementedKvServer
	address string
	server  *grpc.Server
	health  *healthserver.Server
	answer  answer

	mutex sync.Mutex
	// ring is nil for a node that lacks GetRing.
	ring     *pb.RingReply
	probes   int
	requests []received
}

type received struct {
	message     proto.Message
	metadata    metadata.MD
	isInSession bool
}

func serve(t testing.TB, answer answer, options ...grpc.ServerOption) *fake {
	listener, address := listen(t, "127.0.0.1", "0")
	f := &fake{address: address, server: grpc.NewServer(options...), answer: answer}
	pb.RegisterKvServer(f.server, f)
	f.health = healthserver.NewServer()
	f.health.SetServingStatus(pb.Kv_ServiceDesc.ServiceName, healthpb.HealthCheckResponse_SERVING)
	healthpb.RegisterHealthServer(f.server, f.health)
	go f.server.Serve(listener)
	t.Cleanup(f.server.Stop)
	return f
}

// inTurn gives these answers one after the other, and then empty replies.
func inTurn(answers ...any) answer {
	var mutex sync.Mutex
	return func(context.Context, proto.Message) (next any) {
		mutex.Lock()
		defer mutex.Unlock()
		if len(answers) > 0 {
			next, answers = answers[0], answers[1:]
		}
		return next
	}
}

func silent(ctx context.Context, _ proto.Message) any {
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func refusal(code Code) *pb.Error { return &pb.Error{Code: pb.ErrorCode(code)} }

func holding(values ...string) *pb.GetReply {
	reply := &pb.GetReply{Context: []byte("context")}
	for _, value := range values {
		reply.Siblings = append(reply.Siblings, &pb.Sibling{Value: []byte(value)})
	}
	return reply
}

func (f *fake) decide(ctx context.Context, request proto.Message, isInSession bool) any {
	md, _ := metadata.FromIncomingContext(ctx)
	f.mutex.Lock()
	f.requests = append(f.requests, received{request, md, isInSession})
	f.mutex.Unlock()
	return f.answer(ctx, request)
}

func (f *fake) received() []received {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	return slices.Clone(f.requests)
}

// sent returns the requests of one type that f has got.
func sent[Request proto.Message](f *fake) (requests []Request) {
	for _, r := range f.received() {
		if request, ok := r.message.(Request); ok {
			requests = append(requests, request)
		}
	}
	return requests
}

func refuse(ctx context.Context, failure *pb.Error) error {
	details, _ := proto.Marshal(failure)
	grpc.SetTrailer(ctx, metadata.Pairs("driftkv-error-bin", string(details)))
	return status.Error(codes.Unknown, "see the trailer")
}

func reply[Reply any](ctx context.Context, f *fake, request proto.Message) (*Reply, error) {
	switch decided := f.decide(ctx, request, false).(type) {
	case nil:
		return new(Reply), nil
	case *pb.Error:
		return nil, refuse(ctx, decided)
	case error:
		return nil, decided
	default:
		return decided.(*Reply), nil
	}
}

func (f *fake) Get(ctx context.Context, r *pb.GetRequest) (*pb.GetReply, error) {
	return reply[pb.GetReply](ctx, f, r)
}

func (f *fake) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutReply, error) {
	return reply[pb.PutReply](ctx, f, r)
}

func (f *fake) Delete(ctx context.Context, r *pb.DeleteRequest) (*pb.PutReply, error) {
	return reply[pb.PutReply](ctx, f, r)
}

func (f *fake) List(ctx context.Context, r *pb.ListRequest) (*pb.ListReply, error) {
	return reply[pb.ListReply](ctx, f, r)
}

func (f *fake) Update(ctx context.Context, r *pb.UpdateRequest) (*pb.MapReply, error) {
	return reply[pb.MapReply](ctx, f, r)
}

func (f *fake) GetMap(ctx context.Context, r *pb.GetRequest) (*pb.MapReply, error) {
	return reply[pb.MapReply](ctx, f, r)
}

func (f *fake) Watch(ctx context.Context, r *pb.WatchRequest) (*pb.WatchReply, error) {
	return reply[pb.WatchReply](ctx, f, r)
}

func (f *fake) GetRing(context.Context, *pb.RingRequest) (*pb.RingReply, error) {
	f.mutex.Lock()
	defer f.mutex.Unlock()
	if f.probes++; f.ring == nil {
		return nil, status.Error(codes.Unimplemented, "")
	}
	return f.ring, nil
}

func (f *fake) Session(stream grpc.BidiStreamingServer[pb.SessionRequest, pb.SessionReply]) error {
	for {
		message, err := stream.Recv()
		if err != nil {
			return err
		}
		var request proto.Message = message.GetPut()
		reply := &pb.SessionReply{Id: message.Id, Reply: &pb.SessionReply_Put{Put: &pb.PutReply{}}}
		switch asked := message.Request.(type) {
		case *pb.SessionRequest_Get:
			request, reply.Reply = asked.Get, &pb.SessionReply_Get{Get: &pb.GetReply{}}
		case *pb.SessionRequest_Delete:
			request = asked.Delete
		case *pb.SessionRequest_Update:
			request, reply.Reply = asked.Update, &pb.SessionReply_Map{Map: &pb.MapReply{}}
		}
		switch decided := f.decide(stream.Context(), request, true).(type) {
		case error:
			return decided
		case *pb.Error:
			reply.Reply = &pb.SessionReply_Error{Error: decided}
		case *pb.GetReply:
			reply.Reply = &pb.SessionReply_Get{Get: decided}
		}
		if err := stream.Send(reply); err != nil {
			return err
		}
	}
}

func connect(t testing.TB, addresses string, options ...ClientOption) *Bucket {
	t.Helper()
	client, err := Connect(addresses, append([]ClientOption{WithTimeout(patience), WithZone(""), onNetworkOf(t)}, options...)...)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client.Bucket("b")
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	poll, late := time.Tick(5*time.Millisecond), time.After(patience)
	for !holds() {
		select {
		case <-poll:
		case <-late:
			t.Fatalf("waited in vain until %s", what)
		}
	}
}
