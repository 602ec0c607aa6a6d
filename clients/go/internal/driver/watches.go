// This file runs watches in the background, and queues what they yield until it is asked for.

package main

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"driftkv.io/driftkv"
)

type watch struct {
	cancel context.CancelFunc
	// arrived wakes the one caller who waits for a state.
	arrived chan struct{}
	// ended is closed after err is set.
	ended chan struct{}
	err   error

	mutex  sync.Mutex
	states []any
}

func (d *driver) startWatch(ctx context.Context, c command) error {
	ctx, cancel := context.WithCancel(ctx)
	w := &watch{cancel: cancel, arrived: make(chan struct{}, 1), ended: make(chan struct{})}
	switch b := d.client.Bucket(c.Bucket, c.options()...); c.Kind {
	case "value", "":
		go follow(w, b.Watch(ctx, c.Key), sortedValues)
	case "map":
		go follow(w, b.Map(c.Key).Watch(ctx), entriesObject)
	case "counter":
		go follow(w, b.Counter(c.Key).Watch(ctx), func(count int64) any { return count })
	case "set":
		go follow(w, b.Set(c.Key).Watch(ctx), func(members []string) any { return append([]string{}, members...) })
	default:
		cancel()
		return fmt.Errorf("there is no watch of the kind %q", c.Kind)
	}
	if former := d.watches[c.ID]; former != nil {
		former.cancel()
	}
	d.watches[c.ID] = w
	return nil
}

func (d *driver) useWatch(c command) (any, error) {
	w := d.watches[c.ID]
	if w == nil {
		return nil, fmt.Errorf("there is no watch %q", c.ID)
	}
	if c.Op == "watch_next" {
		return w.next(time.Duration(c.WaitMs)*time.Millisecond, c.Latest)
	}
	w.cancel()
	<-w.ended
	return nil, nil
}

func follow[State any](w *watch, states iter.Seq2[State, error], show func(State) any) {
	defer close(w.ended)
	for state, err := range states {
		if w.err = err; err != nil {
			return
		}
		w.mutex.Lock()
		w.states = append(w.states, show(state))
		w.mutex.Unlock()
		select {
		case w.arrived <- struct{}{}:
		default:
		}
	}
}

func (w *watch) next(wait time.Duration, isLatest bool) (any, error) {
	late := time.After(wait)
	for {
		if state := w.take(isLatest); state != nil {
			return state, nil
		}
		select {
		case <-w.arrived:
		case <-w.ended:
			if state := w.take(isLatest); state != nil {
				return state, nil
			}
			return nil, w.err
		case <-late:
			// With no time to wait, an error must not lose against the timer.
			select {
			case <-w.ended:
			default:
				return nil, nil
			}
		}
	}
}

// take returns nil if the queue is empty.
func (w *watch) take(isLatest bool) object {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if len(w.states) == 0 {
		return nil
	}
	if isLatest {
		w.states = w.states[len(w.states)-1:]
	}
	state := w.states[0]
	w.states = w.states[1:]
	return object{"state": state}
}

func sortedValues(siblings driftkv.Siblings) any {
	values := []string{}
	for _, sibling := range siblings.Values {
		values = append(values, string(sibling.Value))
	}
	slices.Sort(values)
	return values
}
