// This file reads ranges of the names of a map or a set, page by page.

package driftkv

import (
	"bytes"
	"context"
	"iter"
	"math"
	"slices"
	"time"

	pb "driftkv.io/driftkv/driftkvv1"
)

// Range chooses names of a [Map] or members of a [Set], in the order of their bytes. A name must
// meet all of From, To and Prefix. The zero value is all names, on one page.
type Range struct {
	// From keeps only this name and those above it.
	From string
	// To keeps only the names below it, unless it is empty.
	To string
	// Prefix keeps only the names that begin with it.
	Prefix string
	// Reverse begins with the highest name. From is still the low end.
	Reverse bool
	// Limit is the most names of a page. A field and a counter of one name count once. Zero is no limit.
	Limit int
	// PageToken is the NextPageToken of the page before, which had the same range.
	PageToken string
}

// Page is one page of a [Range].
type Page[T any] struct {
	// Items are the entries of a map or the members of a set, in the order of the range.
	Items []T
	// NextPageToken is the PageToken of the next page. It may have any bytes, and is empty on the last page.
	NextPageToken string
}

// Entry is a field or a counter of a [Map]. One name can have both, and the field comes first.
type Entry struct {
	Name string
	// Value is the value of a field. It is nil only for a counter.
	Value []byte
	// Count is the count of a counter.
	Count int64
	// ExpiresAt is the zero time if the entry never expires.
	ExpiresAt time.Time
}

// Page returns the first page of a range of the names.
func (m *Map) Page(ctx context.Context, names Range) (Page[Entry], error) {
	entries, token, err := m.readRange(ctx, names)
	page := Page[Entry]{NextPageToken: token}
	for _, wire := range entries {
		entry := Entry{Name: string(wire.Name), ExpiresAt: expiry(wire.ExpiresAtMs)}
		switch what := wire.What.(type) {
		case *pb.Entry_Value:
			entry.Value = present(what.Value)
		case *pb.Entry_Count:
			entry.Count = what.Count
		default:
			continue
		}
		page.Items = append(page.Items, entry)
	}
	return page, err
}

// Pages iterates over all pages of a range, and reads each when the loop needs it. They are no
// snapshot. An error is the last thing that the loop gets.
func (m *Map) Pages(ctx context.Context, names Range) iter.Seq2[Page[Entry], error] {
	return pagesOf(ctx, names, m.Page)
}

// Page returns the first page of a range of the members.
func (s *Set) Page(ctx context.Context, members Range) (Page[string], error) {
	entries, err := s.of.Page(ctx, members)
	page := Page[string]{NextPageToken: entries.NextPageToken}
	for _, entry := range entries.Items {
		if entry.Value != nil {
			page.Items = append(page.Items, entry.Name)
		}
	}
	return page, err
}

// Pages iterates over all pages of a range of the members, as [Map.Pages] does.
func (s *Set) Pages(ctx context.Context, members Range) iter.Seq2[Page[string], error] {
	return pagesOf(ctx, members, s.Page)
}

func pagesOf[T any](
	ctx context.Context, first Range, read func(context.Context, Range) (Page[T], error),
) iter.Seq2[Page[T], error] {
	return func(yield func(Page[T], error) bool) {
		for names := first; ; {
			page, err := read(ctx, names)
			if !yield(page, err) || page.NextPageToken == "" {
				return
			}
			names.PageToken = page.NextPageToken
		}
	}
}

// readRange returns the entries of the first page, and its token.
func (m *Map) readRange(ctx context.Context, names Range) ([]*pb.Entry, string, error) {
	if names.Limit < 0 {
		return nil, "", invalid("the limit is %d; it must be above zero, or zero for no limit", names.Limit)
	}
	call, names := m.call(ctx), names.asBounds()
	reply, err := retry(ctx, m.bucket.client, call, func(ctx context.Context, a attempt) (*pb.MapReply, *Error) {
		request := call.getRequest(a)
		request.From, request.To = []byte(names.From), []byte(names.To)
		request.Reverse, request.Limit = names.Reverse, uint32(min(int64(names.Limit), math.MaxUint32))
		return unary(ctx, a, a.conn.kv.GetMap, request)
	})
	if err != nil {
		return nil, "", err
	}
	entries, token := names.cut(reply)
	return entries, token, nil
}

// asBounds returns the same range with only From and To in place of its prefix and its token.
func (r Range) asBounds() Range {
	bounds := Range{From: r.From, To: r.To, Reverse: r.Reverse, Limit: r.Limit}.within(r.Prefix, abovePrefix(r.Prefix))
	if r.Reverse {
		return bounds.within("", r.PageToken)
	}
	return bounds.within(r.PageToken, "")
}

func (r Range) within(from, to string) Range {
	r.From = max(r.From, from)
	if to != "" && (r.To == "" || to < r.To) {
		r.To = to
	}
	return r
}

// cut returns the first page of a reply, because a node of an earlier release returns the whole map.
// It changes nothing if the node has applied the range.
func (r Range) cut(reply *pb.MapReply) ([]*pb.Entry, string) {
	entries := slices.DeleteFunc(reply.Entries, func(entry *pb.Entry) bool {
		return string(entry.Name) < r.From || (r.To != "" && string(entry.Name) >= r.To)
	})
	// The sort is stable, so a field stays before the counter of its name in both directions.
	slices.SortStableFunc(entries, func(a, b *pb.Entry) int {
		if r.Reverse {
			return bytes.Compare(b.Name, a.Name)
		}
		return bytes.Compare(a.Name, b.Name)
	})
	for index, count := 1, 0; index < len(entries); index++ {
		last, following := entries[index-1].Name, entries[index].Name
		if bytes.Equal(last, following) {
			continue
		}
		if count++; count == r.Limit {
			// Both bounds are the higher one of the two names.
			return entries[:index], max(string(last), string(following))
		}
	}
	return entries, string(reply.Next)
}

// abovePrefix returns the lowest name above all that begin with prefix. It is empty if there is none.
func abovePrefix(prefix string) string {
	name := []byte(prefix)
	for index, last := range slices.Backward(name) {
		if last < 0xff {
			return string(append(name[:index], last+1))
		}
	}
	return ""
}
