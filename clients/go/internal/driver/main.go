// Driver lets the scenarios, the judged histories and the bench use the Go client. It reads one call
// from each line of its input, and writes one line for each. clients/README.md has the protocol.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"driftkv.io/driftkv"
	pb "driftkv.io/driftkv/driftkvv1"
)

// command has the fields of all calls.
type command struct {
	Op string

	Addresses   []string
	Credentials *string
	Zone        *string
	Routing     *bool

	Bucket      string
	R, W        int
	WaitFor     []string `json:"wait_for"`
	Mode        string
	TimeoutMs   *int64 `json:"timeout_ms"`
	TTLMs       any    `json:"ttl_ms"`
	Traceparent string

	Key, Prefix, Name   string
	Value               *string
	Merge               bool
	Keys, Names, Remove []string
	Pairs               [][2]string
	Amount              int64
	Put                 map[string]string
	Add                 map[string]int64

	From, To  string
	Reverse   bool
	Limit     int
	PageToken string `json:"page_token"`

	ID     string
	WaitMs int64 `json:"wait_ms"`
	Latest bool

	Via, Kind  string
	KeyCount   int `json:"key_count"`
	Callers    int
	DurationMs int64 `json:"duration_ms"`
}

type object = map[string]any

type driver struct {
	client    *driftkv.Client
	addresses []string
	watches   map[string]*watch
}

func main() {
	d := driver{watches: map[string]*watch{}}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var c command
		if err := input.Decode(&c); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		if err := output.Encode(outcome(d.perform(context.Background(), c))); err != nil {
			log.Fatal(err)
		}
	}
}

func (d *driver) perform(ctx context.Context, c command) (any, error) {
	switch {
	case c.Op == "connect":
		return nil, d.connect(c)
	case d.client == nil:
		return nil, errors.New("the first call must be connect")
	case c.Op == "ping":
		return nil, d.client.Ping(ctx, c.options()...)
	case c.Op == "watch":
		return nil, d.startWatch(ctx, c)
	case c.Op == "watch_next" || c.Op == "watch_cancel":
		return d.useWatch(c)
	case c.Op == "bench":
		return d.bench(ctx, c)
	}
	return call(ctx, d.client.Bucket(c.Bucket), c)
}

func (d *driver) connect(c command) (err error) {
	if d.client != nil {
		d.client.Close()
	}
	var options []driftkv.ClientOption
	for _, option := range c.options() {
		options = append(options, option)
	}
	if c.Credentials != nil {
		options = append(options, driftkv.WithCredentials(*c.Credentials))
	}
	if c.Zone != nil {
		options = append(options, driftkv.WithZone(*c.Zone))
	}
	if c.Routing != nil && !*c.Routing {
		options = append(options, driftkv.WithoutRouting())
	}
	d.addresses = c.Addresses
	d.client, err = driftkv.Connect(strings.Join(c.Addresses, ","), options...)
	return err
}

func (c command) options() []driftkv.Option {
	var options []driftkv.Option
	if c.R != 0 {
		options = append(options, driftkv.WithR(c.R))
	}
	if c.W != 0 {
		options = append(options, driftkv.WithW(c.W))
	}
	if c.WaitFor != nil {
		options = append(options, driftkv.WithWaitFor(c.WaitFor...))
	}
	if c.Mode != "" {
		mode := pb.ReadMode_value["READ_MODE_"+strings.ToUpper(c.Mode)]
		options = append(options, driftkv.WithReadMode(driftkv.ReadMode(mode)))
	}
	if c.TimeoutMs != nil {
		options = append(options, driftkv.WithTimeout(time.Duration(*c.TimeoutMs)*time.Millisecond))
	}
	if c.Traceparent != "" {
		options = append(options, driftkv.WithTraceparent(c.Traceparent))
	}
	if ms, isNumber := c.TTLMs.(float64); isNumber {
		options = append(options, driftkv.WithTTL(time.Duration(ms)*time.Millisecond))
	} else if c.TTLMs == "forever" {
		options = append(options, driftkv.WithTTL(driftkv.Forever))
	}
	return options
}

// value returns nil if the call has none.
func (c command) value() []byte {
	if c.Value == nil {
		return nil
	}
	return []byte(*c.Value)
}

func outcome(result any, err error) object {
	if err == nil {
		return object{"ok": result}
	}
	report := object{"code": "DRIVER", "maybe_applied": errors.Is(err, driftkv.ErrMaybeApplied), "message": err.Error()}
	if siblings, ok := errors.AsType[*driftkv.SiblingsError](err); ok {
		values := []any{}
		for _, value := range siblings.Values {
			values = append(values, text(value))
		}
		report["code"], report["values"] = "SIBLINGS", values
	} else if errors.Is(err, driftkv.ErrNoAnswer) {
		report["code"] = "NO_ANSWER"
	} else if failure, ok := errors.AsType[*driftkv.Error](err); ok {
		report["code"] = strings.TrimPrefix(pb.ErrorCode(failure.Code).String(), "ERROR_CODE_")
	}
	return object{"error": report}
}

// text returns a value as JSON shows it.
func text(value []byte) any {
	if value == nil {
		return nil
	}
	return string(value)
}
