// This file has the Sessions of one call with many keys. Replies come in any order, and are matched
// by id. An attempt ends with its reply, its context or its stream. Retries are made elsewhere.

package driftkv

import (
	"context"
	"io"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "driftkv.io/driftkv/driftkvv1"
)

// inSessionBytesMax is less than any node reads. A message that it does not read would end the
// stream for all keys.
const inSessionBytesMax = 1 << 20

// sessionKey gives a new token a new session, and a connection that has replaced a silent one too.
type sessionKey struct {
	conn       *connection
	generation int64
	token      string
}

func (a attempt) sessionKey() sessionKey { return sessionKey{a.conn, a.generation, a.token} }

type session struct {
	// requests has no buffer, so a request that the writer has not taken was certainly not sent.
	requests chan *pb.SessionRequest
	// ended is closed after err and trailer are set.
	ended   chan struct{}
	err     error
	trailer metadata.MD

	mutex   sync.Mutex
	lastID  uint64
	waiting map[uint64]chan *pb.SessionReply
}

// isInSession reports whether the call should travel in a session.
func (c call) isInSession() bool {
	return c.turn != nil && c.bytes() <= inSessionBytesMax
}

// inSession makes one attempt. pick returns the kind of reply that belongs to the request.
func inSession[Reply any](
	ctx context.Context, b *batch, a attempt, request *pb.SessionRequest, pick func(*pb.SessionReply) *Reply,
) (*Reply, *Error) {
	request.Traceparent = a.traceparent
	reply, failure := b.session(a).exchange(ctx, a.conn.address, request)
	switch {
	case failure != nil:
		return nil, failure
	case reply.GetError() != nil:
		return nil, fromNode(reply.GetError())
	case pick(reply) == nil:
		return nil, &Error{Message: "the reply is of another kind than the request", MaybeApplied: true}
	}
	return pick(reply), nil
}

// session opens a session when it is first needed, and again after it has ended.
func (b *batch) session(a attempt) *session {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	key := a.sessionKey()
	if s := b.sessions[key]; s != nil {
		return s
	}
	s := &session{
		requests: make(chan *pb.SessionRequest),
		ended:    make(chan struct{}),
		waiting:  map[uint64]chan *pb.SessionReply{},
	}
	b.sessions[key] = s
	b.goroutines.Go(func() {
		stream, err := a.conn.kv.Session(a.outgoing(b.ctx))
		if err == nil {
			b.goroutines.Go(func() { s.write(stream) })
			err = s.read(stream, a.conn)
			s.trailer = stream.Trailer()
		}
		b.mutex.Lock()
		delete(b.sessions, key)
		b.mutex.Unlock()
		s.err = err
		close(s.ended)
	})
	return s
}

func (s *session) exchange(ctx context.Context, address string, request *pb.SessionRequest) (*pb.SessionReply, *Error) {
	answer := make(chan *pb.SessionReply, 1)
	s.mutex.Lock()
	s.lastID++
	id := s.lastID
	s.waiting[id] = answer
	s.mutex.Unlock()
	defer s.leave(id)

	request.Id = id
	for queue := s.requests; ; {
		wasSent := queue == nil
		select {
		case queue <- request:
			queue = nil
		case reply := <-answer:
			return reply, nil
		case <-ctx.Done():
			return nil, fromStatus(address, status.FromContextError(ctx.Err()).Err(), nil, wasSent)
		case <-s.ended:
			if len(answer) > 0 {
				return <-answer, nil
			}
			failure := fromStatus(address, s.err, s.trailer, wasSent)
			// The error is that of the stream, so it cannot speak for this request. But a node that
			// shuts a caller out first answers all that it has read, and says if a proxy has repeated the rest.
			failure.MaybeApplied = wasSent && (failure.Code != ErrUnauthenticated || failure.MaybeApplied)
			return nil, failure
		}
	}
}

// leave returns where the reply with this id is awaited, and nil from then on.
func (s *session) leave(id uint64) chan *pb.SessionReply {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	answer := s.waiting[id]
	delete(s.waiting, id)
	return answer
}

func (s *session) write(stream grpc.BidiStreamingClient[pb.SessionRequest, pb.SessionReply]) {
	for {
		select {
		case request := <-s.requests:
			// The reader learns why the stream has ended.
			if stream.Send(request) != nil {
				return
			}
		case <-s.ended:
			return
		}
	}
}

// read hands out replies, and returns why the stream has ended.
func (s *session) read(stream grpc.BidiStreamingClient[pb.SessionRequest, pb.SessionReply], conn *connection) error {
	for {
		reply, err := stream.Recv()
		if err == io.EOF {
			return status.Error(codes.Unavailable, "the node ended the session")
		}
		if err != nil {
			return err
		}
		conn.heard.setNow()
		if answer := s.leave(reply.Id); answer != nil {
			answer <- reply
		}
	}
}
