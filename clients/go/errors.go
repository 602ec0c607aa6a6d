// This file has the errors that callers see, and makes them of what nodes and gRPC report.
// MaybeApplied is never false for a write that could still become visible.

package driftkv

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

var (
	// ErrNotFound says that a key has no value.
	ErrNotFound = errors.New("driftkv: the key has no value")
	// ErrMaybeApplied matches the error of a write that may be visible all the same, or become so later.
	ErrMaybeApplied = errors.New("driftkv: the write may have been applied")
	// ErrClosed matches the error of a call that came after [Client.Close], or was ended by it.
	ErrClosed = errors.New("driftkv: the client is closed")
)

// Code says why a request failed. Each code is an error that [errors.Is] finds in an [*Error].
type Code int32

// These codes are final. The client does not repeat such a request.
const (
	// ErrInvalidArgument says that the client or the node refused an argument or an option.
	ErrInvalidArgument = Code(pb.ErrorCode_ERROR_CODE_INVALID_ARGUMENT)
	// ErrTooLarge says that a key, a value or a map exceeds the limits of the cluster.
	ErrTooLarge = Code(pb.ErrorCode_ERROR_CODE_TOO_LARGE)
	// ErrBadContext says that the context of a write is damaged, or is from another cluster.
	ErrBadContext = Code(pb.ErrorCode_ERROR_CODE_BAD_CONTEXT)
	// ErrTooManySiblings says that the siblings of a key must be merged or replaced first.
	ErrTooManySiblings = Code(pb.ErrorCode_ERROR_CODE_TOO_MANY_SIBLINGS)
	// ErrAlreadyExists says that [Bucket.Create] found a value.
	ErrAlreadyExists = Code(pb.ErrorCode_ERROR_CODE_ALREADY_EXISTS)
	// ErrReplyTooLarge says that the node cannot send a reply of this size.
	ErrReplyTooLarge = Code(pb.ErrorCode_ERROR_CODE_REPLY_TOO_LARGE)
	// ErrRequestIDReused says that another write of the key had the same request id.
	ErrRequestIDReused = Code(pb.ErrorCode_ERROR_CODE_REQUEST_ID_REUSED)
	// ErrConflict says that the key changed between the read and the write of [Bucket.Update].
	// If [ErrMaybeApplied] matches too, the change may have been made all the same.
	ErrConflict = Code(pb.ErrorCode_ERROR_CODE_CONFLICT)
	// ErrUnauthenticated says that the cluster is secured, and the client has no valid token.
	ErrUnauthenticated = Code(pb.ErrorCode_ERROR_CODE_UNAUTHENTICATED)
	// ErrPermissionDenied says that the user lacks the right for this call in this bucket.
	ErrPermissionDenied = Code(pb.ErrorCode_ERROR_CODE_PERMISSION_DENIED)
)

// After these codes the client tries again, so a call returns them when its time is over.
const (
	// ErrNoAnswer says that no node answered any attempt, or that the time was over before the first.
	ErrNoAnswer = Code(pb.ErrorCode_ERROR_CODE_UNSPECIFIED)
	// ErrQuorumNotReached says that too few replicas could be reached.
	ErrQuorumNotReached = Code(pb.ErrorCode_ERROR_CODE_QUORUM_NOT_REACHED)
	// ErrDeadlineExceeded says that the node waited in vain for other nodes, or for a region of [WithWaitFor].
	ErrDeadlineExceeded = Code(pb.ErrorCode_ERROR_CODE_DEADLINE_EXCEEDED)
	// ErrOverloaded says that the node has too many requests waiting.
	ErrOverloaded = Code(pb.ErrorCode_ERROR_CODE_OVERLOADED)
	// ErrNotReady says that the node does not serve yet.
	ErrNotReady = Code(pb.ErrorCode_ERROR_CODE_NOT_READY)
	// ErrNotResponsible says that the request was forwarded to a node that does not own the key.
	ErrNotResponsible = Code(pb.ErrorCode_ERROR_CODE_NOT_RESPONSIBLE)
	// ErrShuttingDown says that the node is stopping.
	ErrShuttingDown = Code(pb.ErrorCode_ERROR_CODE_SHUTTING_DOWN)
	// ErrDiskFull says that a node lacks disk space, or memory for a new key. If the message begins
	// with "quota exceeded", the bucket or the user has reached a limit.
	ErrDiskFull = Code(pb.ErrorCode_ERROR_CODE_DISK_FULL)
	// ErrTooOld says that the data of the node may be older than the read allows.
	ErrTooOld = Code(pb.ErrorCode_ERROR_CODE_TOO_OLD)
)

// Error returns the code in words, such as "quorum not reached".
func (c Code) Error() string {
	name, isKnown := pb.ErrorCode_name[int32(c)]
	switch {
	case c == ErrNoAnswer:
		return "no answer"
	case !isKnown:
		return fmt.Sprintf("error %d", int32(c))
	}
	return strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, "ERROR_CODE_"), "_", " "))
}

func (c Code) isFinal() bool {
	switch c {
	case ErrInvalidArgument, ErrTooLarge, ErrBadContext, ErrTooManySiblings, ErrAlreadyExists,
		ErrReplyTooLarge, ErrRequestIDReused, ErrConflict, ErrUnauthenticated, ErrPermissionDenied:
		return true
	}
	return false
}

// Error is the error of a request, after all its attempts.
//
// [errors.Is] matches it with its Code, and with [ErrMaybeApplied] if that is so. It also matches
// [context.DeadlineExceeded], [context.Canceled] or [ErrClosed] if that ended the attempts.
type Error struct {
	// Code is from the last attempt that a node answered.
	Code Code
	// Message is a text for people. It may be empty.
	Message string
	// MaybeApplied says that some attempt of the write may be visible, or become so later.
	MaybeApplied bool
	// Needed and Got count the replicas of a quorum that was missed. Otherwise they are zero.
	Needed, Got int

	// transport is the code of gRPC, if no node answered.
	transport codes.Code
	// wasUnsent says that no connection could be opened for the attempt.
	wasUnsent bool
	// silence is set if the time of the attempt ran out.
	silence silence
	cause   error
}

// Error says what failed, and whether the write may have been applied.
func (e *Error) Error() string {
	text := "driftkv: " + e.Code.Error()
	if e.Needed > 0 {
		text += fmt.Sprintf(" (needed %d, got %d)", e.Needed, e.Got)
	}
	if e.Message != "" {
		text += ": " + e.Message
	}
	if e.MaybeApplied {
		text += "; the write may have been applied"
	}
	return text
}

// Is reports whether target is the code of e, or is [ErrMaybeApplied] and holds for e.
func (e *Error) Is(target error) bool {
	return target == error(e.Code) || (target == ErrMaybeApplied && e.MaybeApplied)
}

// Unwrap returns what ended the attempts, or nil if the error was final.
func (e *Error) Unwrap() error { return e.cause }

// isRetriable reports whether the same request may succeed at another node or later.
func (e *Error) isRetriable() bool {
	if e.Code != ErrNoAnswer {
		isOverQuota := e.Code == ErrDiskFull && strings.HasPrefix(e.Message, "quota exceeded")
		return !e.Code.isFinal() && !isOverQuota
	}
	switch e.transport {
	// Internal is how gRPC reports a stream that a stopping node has reset.
	case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded, codes.Canceled,
		codes.Unknown, codes.Internal:
		return true
	}
	return false
}

// isAnswer reports whether the error came from the other end of the connection.
func (e *Error) isAnswer() bool {
	return e.Code != ErrNoAnswer || e.transport == codes.Unimplemented
}

// hasExpired reports whether the time of the attempt ran out before an answer came.
func (e *Error) hasExpired() bool {
	// The server watches our deadline too, and cancels the call if its timer comes first.
	return e.transport == codes.DeadlineExceeded || e.transport == codes.Canceled
}

// SiblingsError says that one value was asked for, but concurrent writes have left several.
type SiblingsError struct {
	Key string
	// Values has all siblings, also equal ones. Their order means nothing.
	Values [][]byte
}

// Error says how to get one value again.
func (e *SiblingsError) Error() string {
	return fmt.Sprintf("driftkv: the key %q has %d siblings; give WithMerge to Get, GetMany or Items, "+
		"merge them for good with Update and WithMerge, or read them all with Siblings; "+
		"if the newest value should win, declare the bucket with conflicts: LastWriteWins", e.Key, len(e.Values))
}

func invalid(format string, args ...any) *Error {
	return &Error{Code: ErrInvalidArgument, Message: fmt.Sprintf(format, args...)}
}

func fromNode(wire *pb.Error) *Error {
	return &Error{
		Code:         Code(wire.Code),
		Message:      wire.Message,
		MaybeApplied: wire.MaybeApplied,
		Needed:       int(wire.Needed),
		Got:          int(wire.Got),
		transport:    codes.Unknown,
	}
}

// fromStatus returns the error of a failed gRPC call, as if it had been a write.
func fromStatus(address string, err error, trailer metadata.MD, wasSent bool) *Error {
	var wire pb.Error
	if details := trailer["driftkv-error-bin"]; len(details) > 0 && proto.Unmarshal([]byte(details[0]), &wire) == nil {
		return fromNode(&wire)
	}
	failure := status.Convert(err)
	e := &Error{Message: address + ": " + failure.Message(), transport: failure.Code(), wasUnsent: !wasSent}
	switch failure.Code() {
	case codes.OutOfRange:
		// The message was larger than the node reads, so it read nothing of it.
		e.Code = ErrTooLarge
	case codes.Unimplemented:
		// Some proxies say 404 while they find no node. gRPC gives that the code of an unknown call.
		// It may also replace a page of 502 which the proxy lacks, so a node may have had the write.
		if strings.Contains(failure.Message(), "HTTP status code received from server: 404") {
			e.transport, e.MaybeApplied = codes.Unavailable, wasSent
			e.Message = address + ": a proxy or another web server answers with the HTTP status 404"
			break
		}
		e.Message = address + " does not know this call; check that it is a client port, and upgrade the nodes"
	case codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.PermissionDenied,
		codes.Unauthenticated, codes.FailedPrecondition:
		// Something in front of the node has refused the call.
	default:
		e.MaybeApplied = wasSent
	}
	return e
}
