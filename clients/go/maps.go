// This file has maps, and the counters and sets that are views of them.

package driftkv

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	pb "driftkv.io/driftkv/driftkvv1"
)

// Map is the handle of one map, which has fields and counters by their names. Changes need no read
// and leave no siblings, because the nodes merge them name by name.
//
// A map and a value of the same key have nothing to do with each other.
type Map struct {
	bucket   *Bucket
	key      string
	settings *settings
}

// Entries is what a map holds. One name can have both a field and a counter.
type Entries struct {
	Fields map[string][]byte
	Counts map[string]int64
}

// Expiries says when the [Entries] of the same names expire. The zero time means never.
type Expiries struct {
	Fields map[string]time.Time
	Counts map[string]time.Time
}

// Changes are the changes that [Map.Apply] makes together. A name may occur in only one of the three.
type Changes struct {
	// Put replaces fields.
	Put map[string][]byte
	// Add adds to counters.
	Add map[string]int64
	// Remove removes the field and the counter of each name.
	Remove []string
}

// Map returns the handle of the map of a key, whose calls have these options.
func (b *Bucket) Map(key string, options ...Option) *Map {
	return &Map{bucket: b, key: key, settings: b.settings.with(options)}
}

// Get returns the fields and counters. A map that does not exist has none.
func (m *Map) Get(ctx context.Context) (Entries, error) {
	reply, err := m.read(ctx)
	if err != nil {
		return Entries{}, err
	}
	return entriesOf(reply), nil
}

// GetWithExpiries is like [Map.Get], and also returns when the entries expire.
func (m *Map) GetWithExpiries(ctx context.Context) (Entries, Expiries, error) {
	reply, err := m.read(ctx)
	if err != nil {
		return Entries{}, Expiries{}, err
	}
	return entriesOf(reply), expiriesOf(reply), nil
}

// Watch yields what [Map.Get] returns, at once and after each change. See [Bucket.Watch].
func (m *Map) Watch(ctx context.Context) iter.Seq2[Entries, error] {
	return watchMap(ctx, m, func(entries Entries) Entries { return entries })
}

// Add adds amount, which may be negative, to the counter name, and returns its count. Without a
// leader that count may lack concurrent increments, so it cannot enforce a bound.
func (m *Map) Add(ctx context.Context, name string, amount int64) (int64, error) {
	counts, err := m.Apply(ctx, Changes{Add: map[string]int64{name: amount}})
	return counts[name], err
}

// AddWithExpiry is like [Map.Add], and also returns when the counter expires, or the zero time if it
// never does. A rate limiter can send that as Retry-After.
func (m *Map) AddWithExpiry(ctx context.Context, name string, amount int64) (int64, time.Time, error) {
	change := &pb.Change{Name: []byte(name), What: &pb.Change_Add{Add: amount}}
	reply, err := m.update(ctx, []*pb.Change{change}, false)
	return entriesOf(reply).Counts[name], expiriesOf(reply).Counts[name], err
}

// Put replaces the field name. Of two concurrent puts, the newer one shows.
func (m *Map) Put(ctx context.Context, name string, value []byte) error {
	_, err := m.Apply(ctx, Changes{Put: map[string][]byte{name: value}})
	return err
}

// Remove removes the fields and counters of these names. Concurrent changes of them stay.
func (m *Map) Remove(ctx context.Context, names ...string) error {
	_, err := m.Apply(ctx, Changes{Remove: names})
	return err
}

// Clear removes all names, also those that were added since you last read the map.
func (m *Map) Clear(ctx context.Context) error {
	_, err := m.update(ctx, nil, true)
	return err
}

// Apply makes up to 1,000 changes that take effect together, and returns the counts of the
// counters that it added to. Without changes it does nothing.
func (m *Map) Apply(ctx context.Context, changes Changes) (map[string]int64, error) {
	var wire []*pb.Change
	for name, value := range changes.Put {
		wire = append(wire, &pb.Change{Name: []byte(name), What: &pb.Change_Put{Put: value}})
	}
	for name, amount := range changes.Add {
		wire = append(wire, &pb.Change{Name: []byte(name), What: &pb.Change_Add{Add: amount}})
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(changes.Remove))) {
		wire = append(wire, &pb.Change{Name: []byte(name), What: &pb.Change_Remove{Remove: true}})
	}
	if len(wire) == 0 {
		return map[string]int64{}, nil
	}
	reply, err := m.update(ctx, wire, false)
	if err != nil {
		return nil, err
	}
	return entriesOf(reply).Counts, nil
}

func (m *Map) call(ctx context.Context) call {
	call := m.bucket.call(ctx, m.key, m.settings)
	call.target.isMap = true
	return call
}

func (m *Map) read(ctx context.Context) (*pb.MapReply, error) {
	call := m.call(ctx)
	return retry(ctx, m.bucket.client, call, func(ctx context.Context, a attempt) (*pb.MapReply, *Error) {
		return unary(ctx, a, a.conn.kv.GetMap, call.getRequest(a))
	})
}

func (m *Map) update(ctx context.Context, changes []*pb.Change, isClear bool) (*pb.MapReply, error) {
	return m.bucket.updateMap(ctx, m.call(ctx), changes, isClear)
}

func (b *Bucket) updateMap(ctx context.Context, call call, changes []*pb.Change, isClear bool) (*pb.MapReply, error) {
	call.target.isMap, call.target.isWrite = true, true
	id := newRequestID()
	for _, change := range changes {
		call.payloadBytes += len(change.Name) + len(change.GetPut())
	}
	return retry(ctx, b.client, call, func(ctx context.Context, a attempt) (*pb.MapReply, *Error) {
		request := &pb.UpdateRequest{
			Bucket: b.name, Key: []byte(call.target.key), Changes: changes, Clear: isClear, WaitFor: call.settings.waitFor,
			TtlMs: call.settings.ttlMs(), RequestId: id, IsRetry: a.isRetry, Options: a.options(call.settings),
		}
		if !call.isInSession() {
			return unary(ctx, a, a.conn.kv.Update, request)
		}
		message := &pb.SessionRequest{Request: &pb.SessionRequest_Update{Update: request}}
		return inSession(ctx, call.turn.batch, a, message, (*pb.SessionReply).GetMap)
	})
}

func entriesOf(reply *pb.MapReply) Entries {
	entries := Entries{Fields: map[string][]byte{}, Counts: map[string]int64{}}
	for _, entry := range reply.GetEntries() {
		switch what := entry.What.(type) {
		case *pb.Entry_Value:
			entries.Fields[string(entry.Name)] = present(what.Value)
		case *pb.Entry_Count:
			entries.Counts[string(entry.Name)] = what.Count
		}
	}
	return entries
}

func expiriesOf(reply *pb.MapReply) Expiries {
	expiries := Expiries{Fields: map[string]time.Time{}, Counts: map[string]time.Time{}}
	for _, entry := range reply.GetEntries() {
		switch entry.What.(type) {
		case *pb.Entry_Value:
			expiries.Fields[string(entry.Name)] = expiry(entry.ExpiresAtMs)
		case *pb.Entry_Count:
			expiries.Counts[string(entry.Name)] = expiry(entry.ExpiresAtMs)
		}
	}
	return expiries
}

// Counter is the handle of a lone counter, which is the one with the empty name in a [Map].
type Counter struct{ of *Map }

// Counter returns the handle of the counter of a key, whose calls have these options.
func (b *Bucket) Counter(key string, options ...Option) *Counter {
	return &Counter{b.Map(key, options...)}
}

// Add adds amount and returns the count, as [Map.Add] does.
func (c *Counter) Add(ctx context.Context, amount int64) (int64, error) {
	return c.of.Add(ctx, "", amount)
}

// AddWithExpiry also returns when the counter expires, as [Map.AddWithExpiry] does.
func (c *Counter) AddWithExpiry(ctx context.Context, amount int64) (int64, time.Time, error) {
	return c.of.AddWithExpiry(ctx, "", amount)
}

// Get returns the count, which is zero if the counter does not exist.
func (c *Counter) Get(ctx context.Context) (int64, error) {
	entries, err := c.of.Get(ctx)
	return entries.Counts[""], err
}

// GetWithExpiry also returns when the counter expires. That is the zero time if it never does, or does
// not exist.
func (c *Counter) GetWithExpiry(ctx context.Context) (int64, time.Time, error) {
	entries, expiries, err := c.of.GetWithExpiries(ctx)
	return entries.Counts[""], expiries.Counts[""], err
}

// Watch yields the count, at once and after each change. See [Bucket.Watch].
func (c *Counter) Watch(ctx context.Context) iter.Seq2[int64, error] {
	return watchMap(ctx, c.of, func(entries Entries) int64 { return entries.Counts[""] })
}

// Clear removes the counter, and all other names of its map.
func (c *Counter) Clear(ctx context.Context) error { return c.of.Clear(ctx) }

// Set is the handle of a set, whose members are the names of the fields of a [Map].
type Set struct{ of *Map }

// Set returns the handle of the set of a key, whose calls have these options.
func (b *Bucket) Set(key string, options ...Option) *Set {
	return &Set{b.Map(key, options...)}
}

// Add adds members. They stay if a concurrent Remove did not see them.
func (s *Set) Add(ctx context.Context, members ...string) error {
	fields := make(map[string][]byte, len(members))
	for _, member := range members {
		fields[member] = nil
	}
	_, err := s.of.Apply(ctx, Changes{Put: fields})
	return err
}

// Remove removes members.
func (s *Set) Remove(ctx context.Context, members ...string) error {
	return s.of.Remove(ctx, members...)
}

// Members returns the members, sorted.
func (s *Set) Members(ctx context.Context) ([]string, error) {
	entries, err := s.of.Get(ctx)
	return membersOf(entries), err
}

// MembersWithExpiries returns when each member expires. The zero time means never.
func (s *Set) MembersWithExpiries(ctx context.Context) (map[string]time.Time, error) {
	_, expiries, err := s.of.GetWithExpiries(ctx)
	return expiries.Fields, err
}

// Watch yields the sorted members, at once and after each change. See [Bucket.Watch].
func (s *Set) Watch(ctx context.Context) iter.Seq2[[]string, error] {
	return watchMap(ctx, s.of, membersOf)
}

// Clear removes all members, as [Map.Clear] does.
func (s *Set) Clear(ctx context.Context) error { return s.of.Clear(ctx) }

func membersOf(entries Entries) []string { return slices.Sorted(maps.Keys(entries.Fields)) }
