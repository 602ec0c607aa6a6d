package driftkv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "driftkv.io/driftkv/driftkvv1"
)

// twins answers as a node whose key k has two equal siblings.
func twins(_ context.Context, request proto.Message) any {
	switch request.(type) {
	case *pb.GetRequest:
		return holding("6", "6")
	case *pb.ListRequest:
		return &pb.ListReply{Keys: []*pb.ListedKey{{Key: []byte("k"), Values: [][]byte{[]byte("6"), []byte("6")}}}}
	}
	return nil
}

func TestEqualSiblingsAreAnErrorOrAllGoToTheMerge(t *testing.T) {
	ctx := t.Context()
	for name, read := range map[string]func(*Bucket) ([]byte, error){
		"Get": func(b *Bucket) ([]byte, error) { return b.Get(ctx, "k") },
		"GetMany": func(b *Bucket) ([]byte, error) {
			values, err := b.GetMany(ctx, []string{"k"})
			return values["k"], err
		},
		"Items": func(b *Bucket) ([]byte, error) {
			for item, err := range b.Items(ctx, "") {
				return item.Value, err
			}
			return nil, nil
		},
		"Update": func(b *Bucket) ([]byte, error) {
			return b.Update(ctx, "k", func(value []byte) ([]byte, error) { return value, nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := serve(t, twins)
			b := connect(t, f.address)
			_, err := read(b)
			siblings, hasSiblings := errors.AsType[*SiblingsError](err)
			equal(t, "has siblings", hasSiblings, true)
			equal(t, "siblings", fmt.Sprintf("%s", siblings.Values), "[6 6]")

			refused := errors.New("refused")
			value, err := read(b.client.Bucket("b", WithMerge(func(all [][]byte) ([]byte, error) { return all[0], refused })))
			equal(t, "has only the error of the merge", value == nil && errors.Is(err, refused), true)

			join := WithMerge(func(all [][]byte) ([]byte, error) { return bytes.Join(all, []byte("+")), nil })
			value, err = read(b.client.Bucket("b", join))
			must(t, err)
			equal(t, "value", string(value), "6+6")
			equal(t, "has written", len(sent[*pb.PutRequest](f)) > 0, name == "Update")
		})
	}
}
