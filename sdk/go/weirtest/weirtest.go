// Package weirtest runs a module's functions in go test, without WASM or a server.
//
//	h := weirtest.New(t)
//	got := h.Invoke("example/counter", "ann", int64(3))
//	if got.Int64() != 3 || h.Egress("counts")[0].String() != "3" { ... }
//
// A [Harness] calls the functions registered with package weir, keeps their state and delivers
// their messages. As on a server, a failed invocation changes nothing, and messages from one
// address to another stay in order.
//
// Unlike a server, it does not retry failed invocations or enforce memory and time limits, and a
// panic in a function ends the test.
package weirtest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/sdk/abi"
	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/sdk/workflow"
)

// Epoch is the initial time of a Harness.
var Epoch = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// maxDeliveries bounds what one call, or one Advance, may set off: functions that send to each other for ever must not hang a test.
const maxDeliveries = 20_000

// bufferBytes is the size at which the output buffer starts; it doubles as on the platform.
const bufferBytes = 64 << 10

// Harness holds the state and the output of the module's functions. It is not safe for concurrent
// use.
type Harness struct {
	t         testing.TB
	guest     *weir.Guest
	maps      maps
	functions []description
	state     map[place]stored
	queue     []message
	delayed   []delayed // by when they are due
	now       time.Time
	seed      uint64
	ids       uint64
	offsets   map[string]uint64 // next offset, by input topic
	held      map[string]bool
	output    int
	batch     abi.Batch
	records   []Record
	sent      []Sent
	failures  []Failure
	logs      []string
	web       web
	events    eventClock
	edition   abi.Edition
	chains    windowChains
	late      []Sent
	workflows workflows
	project   project
	chain     *chain // nil unless RunSteps is running
}

type description struct {
	Type    string     `json:"type"`
	States  []declared `json:"states"`
	Ingress []string   `json:"ingress"`
	Moves   []string   `json:"moves"`

	Handlers []struct{ Name, Access string } `json:"handlers"`

	Step      bool `json:"step"`
	EventTime *struct {
		After   []string
		Ordered *orderSpec
	} `json:"eventTime"`

	Workflow *struct{ Versions []uint32 } `json:"workflow"`
}

type declared struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	Expires struct {
		After  string `json:"after"`
		Millis int64  `json:"millis"`
	} `json:"expires"`
	Windows *abi.Windows `json:"windows"`
	Into    string       `json:"into"`
}

// place is where one state value lives.
type place struct{ function, key, state string }

// stored is a state's value, until it goes by itself.
type stored struct {
	value   []byte
	expires time.Time // zero: never
}

type message struct {
	function, key string
	abi           abi.Message
	root          *Outcome // of the call that it is, or nil

	caller string                  // the return address, if a workflow's step waits for root
	event  func(*workflow.Machine) // replaces abi in a message from the harness to a run

	mark window.Mark

	delayed bool   // it has waited for the clock
	cause   []byte // if its sender is stateless, the source of the message that caused it
}

// Record is a record written to an egress.
type Record struct {
	Egress, Topic, Key string
	Headers            []Header
	Tombstone          bool
	Timestamp          time.Time // zero unless the function set one
	Value
}

// Header is one header of a record.
type Header struct{ Name, Value string }

// Sent is one message that a function sent.
type Sent struct {
	From     weir.Address
	Function string
	Key      string
	Type     string
	Value
}

// Failure describes a failed invocation.
type Failure struct {
	Function, Key string
	Code          uint16 // abi.CodeError, abi.CodePanic, abi.CodeValue
	Text          string
}

func (f *Failure) Error() string { return f.Function + "/" + f.Key + ": " + f.Text }

// New returns a Harness with no state. It fails the test if the registrations are inconsistent.
func New(t testing.TB) *Harness {
	t.Helper()
	h := &Harness{t: t, state: map[place]stored{}, offsets: map[string]uint64{}, held: map[string]bool{}, now: Epoch, seed: 1, output: bufferBytes}
	h.guest = weir.NewGuest(func(_ int32, line string) {
		if !h.chains.passing {
			h.logs = append(h.logs, line)
			t.Log("weir: " + line)
		}
	})
	h.maps.harness = h
	h.guest.ServeMaps(&h.maps)
	var all struct {
		Functions []description
		Config    []setting
		Features  []string
	}
	if err := json.Unmarshal(h.guest.Describe(), &all); err != nil {
		t.Fatalf("weirtest: description: %v", err)
	}
	exactJSON.Store(abi.EditionOf(all.Features).ExactJSON())
	h.functions, h.web.settings = all.Functions, all.Config
	h.edition, h.chains = abi.EditionOf(all.Features), newWindowChains(all.Functions)
	return h
}

// Now returns the harness's time. Functions see it as Call.Now and, by default, as Call.EventTime.
func (h *Harness) Now() time.Time { return h.now }

// Seed sets the seed of Call.Rand. The default is 1.
func (h *Harness) Seed(seed uint64) { h.seed = seed }

// Hold stops the delivery of messages to these functions. The messages still appear in Sent.
// Messages to functions outside the module are always held. A workflow's calls to held functions
// appear in Calls, with the function as Service and the key as Path, so that a test can answer them.
func (h *Harness) Hold(functions ...string) {
	for _, f := range functions {
		h.held[f] = true
	}
}

// Invoke calls a function as an HTTP request would, and then delivers all resulting messages.
// function may include a handler and a query, as in "shop/order#get?full=1".
func (h *Harness) Invoke(function, key string, value any, headers ...Header) *Outcome {
	h.t.Helper()
	return h.call(function, key, abi.KindRequest, "", value, appendHeaders(nil, headers))
}

// InvokeTyped is like Invoke but also sets the value type, such as io.statefun.types/long.
func (h *Harness) InvokeTyped(function, key, valueType string, value any, headers ...Header) *Outcome {
	h.t.Helper()
	return h.call(function, key, abi.KindRequest, valueType, value, appendHeaders(nil, headers))
}

// Migrate runs the state migrations for one key, as "weir state migrate" does for all keys.
func (h *Harness) Migrate(function, key string) *Outcome {
	h.t.Helper()
	if at := h.index(function); at >= 0 && len(h.functions[at].Moves) == 0 {
		h.t.Fatalf("weirtest: %s has no state that weir.Migrate declares", function)
	}
	return h.call(function, key, abi.KindMigrate, "", "2147483647", nil) // all entries in one step
}

// Deliver passes a record to every target of the topic, and then delivers all resulting messages. It
// returns the last target's outcome. The targets are those in module.yaml after [Harness.Load], and
// otherwise those of [weir.Ingress].
func (h *Harness) Deliver(topic, key string, value any, headers ...Header) *Outcome {
	h.t.Helper()
	return h.deliverRecord(topic, key, append([]byte{}, h.encode(value)...), headers, nil)
}

// DeliverTombstone is like Deliver for a record with a null value, from an ingress that sets
// invalid.tombstone to deliver.
func (h *Harness) DeliverTombstone(topic, key string, headers ...Header) *Outcome {
	h.t.Helper()
	return h.deliverRecord(topic, key, nil, headers, abi.AppendExt(nil, abi.TagTombstone, nil))
}

func appendHeaders(ext []byte, headers []Header) []byte {
	for _, header := range headers {
		ext = abi.AppendHeader(ext, header.Name, header.Value)
	}
	return ext
}

// appendSource gives a record the next offset of the topic's partition 0.
func (h *Harness) appendSource(ext []byte, topic string) []byte {
	source := binary.LittleEndian.AppendUint64(make([]byte, 4), h.offsets[topic])
	h.offsets[topic]++
	return abi.AppendExt(ext, abi.TagCoordinates, append(source, topic...))
}

func (h *Harness) deliverRecord(topic, key string, value []byte, headers []Header, ext []byte) *Outcome {
	h.t.Helper()
	ext = h.appendSource(appendHeaders(ext, headers), topic)
	if h.project.file != "" {
		return h.routeRecord(topic, key, value, headers, ext)
	}
	var out *Outcome
	for _, f := range h.functions {
		for _, name := range f.Ingress {
			if name == topic {
				out = h.call(f.Type, key, abi.KindIngress, "", value, ext)
			}
		}
	}
	if out == nil {
		h.t.Fatalf("weirtest: no function has topic %q as ingress: add weir.Ingress(%q, \"namespace/name\") in init, or call h.Load(\"module.yaml\") first", topic, topic)
	}
	return out
}

func (h *Harness) call(function, key string, kind uint8, valueType string, value any, ext []byte) *Outcome {
	h.t.Helper()
	m := h.input(function, key, kind, valueType, value, ext)
	return h.run(&m)
}

// input returns a message from the test.
func (h *Harness) input(function, key string, kind uint8, valueType string, value any, ext []byte) message {
	h.t.Helper()
	function, ext = h.route(function, kind, ext)
	if h.index(function) < 0 {
		h.t.Fatalf("weirtest: no function %q is registered", function)
	}
	return message{function: function, key: key, root: &Outcome{Status: 204}, abi: abi.Message{
		Kind: kind, Time: h.eventTime(), Type: []byte(valueType), Value: h.encode(value), Ext: ext,
	}}
}

// run delivers a result of input, and all resulting messages.
func (h *Harness) run(m *message) *Outcome {
	h.t.Helper()
	h.queue = append(h.queue, *m)
	h.drain(m.function)
	return m.root
}

// drain delivers all messages that result from a call of function.
func (h *Harness) drain(function string) {
	h.t.Helper()
	if n := h.deliver(0); n == maxDeliveries {
		h.t.Fatalf("weirtest: %d invocations after one call of %s: check for an endless loop of messages", n, function)
	}
}

// deliver runs what is queued, and what that sets off, up to the limit. It counts on from n.
func (h *Harness) deliver(n int) int {
	h.t.Helper()
	for ; n < maxDeliveries; n++ {
		if len(h.queue) == 0 && h.releaseMessage() {
			n = 0 // any number of messages may have been waiting
		} else if !h.refill() {
			break
		}
		m := h.queue[0]
		h.queue = h.queue[1:]
		if h.isWorkflow(m.function) {
			h.enterWorkflow(&m)
			h.advanceRun(&m)
		} else if h.runsNow(&m) {
			h.dispatch(&m)
		}
		h.workflows.resolveCalls(&m)
	}
	return n
}

// encode is value as it travels: numbers in decimal, text and bytes as they are, the rest as JSON.
func (h *Harness) encode(value any) []byte {
	h.t.Helper()
	switch v := value.(type) {
	case nil:
		return nil
	case int64:
		return strconv.AppendInt(nil, v, 10)
	case int:
		return strconv.AppendInt(nil, int64(v), 10)
	case string:
		return []byte(v)
	case []byte:
		return v
	}
	text, err := json.Marshal(value)
	if err != nil {
		h.t.Fatalf("weirtest: value: %v", err)
	}
	return text
}

func (h *Harness) index(function string) int {
	for i, f := range h.functions {
		if f.Type == function {
			return i
		}
	}
	return -1
}

// Egress returns the records written to an egress so far, in order.
func (h *Harness) Egress(id string) []Record {
	var records []Record
	for _, r := range h.records {
		if r.Egress == id {
			records = append(records, r)
		}
	}
	return records
}

// Sent returns the messages sent to a function so far, in order, whether delivered or held. A
// delayed message appears once it is due.
func (h *Harness) Sent(function string) []Sent {
	var sent []Sent
	for _, s := range h.sent {
		if s.Function == function {
			sent = append(sent, s)
		}
	}
	return sent
}

// Failures returns the failed invocations so far, in order.
func (h *Harness) Failures() []Failure { return h.failures }

// Logs returns the lines that functions have logged so far.
func (h *Harness) Logs() []string { return h.logs }

// Bytes returns the stored bytes of an address's state, or false if it is absent.
func (h *Harness) Bytes(function, key, state string) (value []byte, ok bool) {
	s, ok := h.state[place{function, key, state}]
	if !ok || !s.expires.IsZero() && !h.now.Before(s.expires) {
		return nil, false
	}
	return s.value, true
}

// store keeps a state's value, for as long as the module has declared.
func (h *Harness) store(function, key string, s *declared, value []byte) {
	kept := stored{value: value}
	if s.Expires.After != "" {
		kept.expires = h.now.Add(time.Duration(s.Expires.Millis) * time.Millisecond)
	}
	h.state[place{function, key, s.Name}] = kept
}

// State is a [weir.Number], a [weir.Aggregate] or a [*weir.Value].
type State[T any] interface {
	Name() string
	Parse(b []byte) (T, error)
	Append(b []byte, x T) ([]byte, error)
}

// Get returns the value of an address's state, or false if it is absent.
func Get[T any](h *Harness, state State[T], function, key string) (value T, ok bool) {
	h.t.Helper()
	b, ok := h.Bytes(function, key, state.Name())
	if !ok {
		return value, false
	}
	value, err := state.Parse(append([]byte(nil), b...))
	if err != nil {
		h.t.Fatalf("weirtest: state %s of %s/%s: %v", state.Name(), function, key, err)
	}
	return value, true
}

// Set stores a value in an address's state without invoking the function.
func Set[T any](h *Harness, state State[T], function, key string, value T) {
	h.t.Helper()
	b, err := state.Append(nil, value)
	if err != nil {
		h.t.Fatalf("weirtest: state %s of %s/%s: %v", state.Name(), function, key, err)
	}
	spec := &declared{Name: state.Name()}
	if f := h.index(function); f >= 0 {
		for i := range h.functions[f].States {
			if h.functions[f].States[i].Name == state.Name() {
				spec = &h.functions[f].States[i]
			}
		}
	}
	h.store(function, key, spec, b)
}

// Value is an encoded value, with methods that decode it for assertions.
type Value struct {
	Bytes []byte
}

// String returns the value as a string.
func (v Value) String() string { return string(v.Bytes) }

// Int64 returns the value as a number. It panics if the value is not one.
func (v Value) Int64() int64 {
	n, err := strconv.ParseInt(string(v.Bytes), 10, 64)
	if err != nil {
		panic(fmt.Sprintf("weirtest: value %q is not a number", v.Bytes))
	}
	return n
}

// JSON decodes the value into p. It panics if decoding fails.
func (v Value) JSON(p any) {
	if err := decodeJSON(v.Bytes, p); err != nil {
		panic(fmt.Sprintf("weirtest: value %q: %v", v.Bytes, err))
	}
}

// Outcome is the result of an invocation. Its Value is the reply, or empty if there was none.
type Outcome struct {
	Replied bool
	Failure *Failure // nil when the invocation succeeded
	Value

	Status  int      // as an HTTP client sees it; 0 while Held
	Headers []Header // of the response, with lower-case names
	Held    bool     // the function holds the reply; completing it updates this Outcome
}

// Err returns the failure as an error, or nil if the invocation succeeded.
func (o *Outcome) Err() error {
	if o.Failure == nil {
		return nil
	}
	return o.Failure
}
