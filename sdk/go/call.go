package weir

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

// Call is one invocation. It provides the message and its address, and collects the invocation's
// effects. It is valid until the handler returns.
type Call struct {
	pass     abi.Pass
	slots    []slot // one per declared state, from 1
	replied  uint64 // turn that replied last
	seeded   uint64 // turn that used rand last
	function *function
	handle   func(*Call, []byte) error // that of function
	states   []int                     // indices in slots of function's states, in the order of the ABI
	cells    []*abi.Cell               // of those slots
	err      error                     // of an effect that the running invocation could not take
	log      func(level int32, line string)
	maps     abi.Maps // in tests
	number   [8]byte  // the key of an entry of a map
	value    [8]byte  // the value of one, when it is a number that is set
	entries  []byte   // any other value of one
	pages    [][]byte // unused buffers of scans
	text     []byte   // buffer of json
	copied   uint64   // turn that copies belong to
	copies   []byte   // of values that the invocation has read
	pcg      *rand.PCG
	rand     *rand.Rand
	refused  bool     // the host has not taken one of sets
	sets     abi.Sets // see sets.go

	runs interface{ close() } // a *runCache; the interface keeps it out of modules without workflows

	keeping []*slot // those with a decoded in this batch
	serving bool    // see checkOrServe

	edition abi.Edition // of the running workflow run, or else of the module
}

// Origin is the kind of source that a message came from.
type Origin uint8

const (
	FromFunction Origin = abi.KindSend    // sent by a function; see Call.Sender
	FromIngress  Origin = abi.KindIngress // an ingress record; see Call.Source
	FromRequest  Origin = abi.KindRequest // an HTTP request; see Call.Reply
)

// Address identifies a function instance by its type ("namespace/name") and key.
type Address struct{ Type, Key string }

var errReplied = errors.New("the invocation has already replied")

// Function returns the type of the invoked function, as "namespace/name".
func (c *Call) Function() string { return c.function.name }

// Key returns the key of the invoked address. It is valid until the handler returns.
func (c *Call) Key() string { return c.pass.Key() }

// KeyBytes returns the key as read-only bytes, valid until the handler returns.
func (c *Call) KeyBytes() []byte { return bytesOf(c.pass.Key()) }

// Now returns the processing time: the server's time when the batch was created. An invocation that
// is retried or replayed sees a different time.
func (c *Call) Now() time.Time { return time.UnixMilli(c.pass.Now()) }

// EventTime returns the timestamp of the record or request that caused the message.
func (c *Call) EventTime() time.Time { return time.UnixMilli(c.pass.Time()) }

// Rand returns a random number generator seeded for this invocation. A retry or replay gets
// different numbers. It is valid until the handler returns. Use crypto/rand for secrets.
func (c *Call) Rand() *rand.Rand {
	if c.rand == nil {
		c.pcg = rand.NewPCG(0, 0)
		c.rand = rand.New(c.pcg)
	}
	if c.seeded != c.pass.Turn() {
		c.pcg.Seed(c.pass.Seed(), c.pass.ID())
		c.seeded = c.pass.Turn()
	}
	return c.rand
}

// Origin returns the kind of source that the message came from.
func (c *Call) Origin() Origin { return Origin(c.pass.Kind()) }

// Sender returns the address of the function that sent the message, or false if no function sent
// it. The address is valid until the handler returns.
func (c *Call) Sender() (from Address, ok bool) {
	function, key := c.pass.Sender()
	return Address{view(function), view(key)}, len(function) > 0
}

// Type returns the message's value type, such as io.statefun.types/long, or "" if it has none. It
// is valid until the handler returns.
func (c *Call) Type() string { return view(c.pass.Type()) }

// Value returns the undecoded message value. It is valid until the handler returns.
func (c *Call) Value() []byte { return c.pass.Value() }

// Header returns the value of the first header with this name. It is valid until the handler
// returns.
func (c *Call) Header(name string) (value []byte, ok bool) {
	for k, v := range c.Headers() {
		if k == name {
			return v, true
		}
	}
	return nil, false
}

// Headers iterates over the message's headers in order. Names and values are valid until the
// handler returns.
func (c *Call) Headers() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		rest := c.pass.Ext()
		for {
			tag, v, after, ok := abi.NextExt(rest)
			if !ok {
				return
			}
			if tag == abi.TagHeader {
				if k, value, ok := abi.SplitHeader(v); ok && !isPseudoHeader(c, k) && !yield(view(k), value) {
					return
				}
			}
			rest = after
		}
	}
}

// Send sends n to the given function type and key if the invocation succeeds. Messages from one
// address to another are delivered in order.
func (c *Call) Send(function, key string, n int64) {
	c.pass.PutInt(abi.PutSend, function, key, n)
}

// SendString is like Send for a string.
func (c *Call) SendString(function, key, s string) {
	c.pass.PutText(abi.PutSend, function, key, s)
}

// SendBytes is like Send for bytes. It copies value.
func (c *Call) SendBytes(function, key string, value []byte) {
	c.pass.Put(abi.PutSend, function, key, value)
}

// SendJSON is like Send but encodes v as JSON. An encoding error fails the invocation.
func (c *Call) SendJSON(function, key string, v any) {
	if text, ok := c.json(v); ok {
		c.pass.Put(abi.PutSend, function, key, text)
	}
}

// SendTyped is like SendBytes but also sets the value type, which StateFun SDKs expect.
func (c *Call) SendTyped(function, key, valueType string, value []byte) {
	if len(function) > abi.MaxName || len(valueType) > abi.MaxName {
		c.fail(errTooLong)
		return
	}
	c.pass.Op(&abi.Op{Kind: abi.Send, Target: bytesOf(function), Key: bytesOf(key), Value: value, Type: bytesOf(valueType)})
}

// Reply sets the HTTP response to n. It is sent after the invocation's effects are committed, and
// discarded if the message is not a request. A second reply returns an error and fails the
// invocation.
func (c *Call) Reply(n int64) error {
	if c.replied == c.pass.Turn() {
		return failReplied(c)
	}
	c.replied = c.pass.Turn()
	c.pass.PutInt(abi.PutReply, "", "", n)
	return nil
}

// ReplyString is like Reply for a string.
func (c *Call) ReplyString(s string) error {
	if c.Origin() == FromRequest && abi.PseudoHeader(c.pass.Ext(), ":typed") != nil {
		return reply(c, &abi.Op{Kind: abi.Reply, Value: bytesOf(s), Ext: bytesOf(textContentType)})
	}
	return c.replyValue(bytesOf(s))
}

// ReplyBytes is like Reply for bytes. It copies value.
func (c *Call) ReplyBytes(value []byte) error { return c.replyValue(value) }

// ReplyJSON is like Reply but sends v as application/json. An encoding error fails the invocation.
func (c *Call) ReplyJSON(v any) error {
	text, ok := c.json(v)
	if !ok {
		return c.err
	}
	if c.Origin() != FromRequest {
		return c.replyValue(text)
	}
	return reply(c, &abi.Op{Kind: abi.Reply, Value: text, Ext: bytesOf(jsonContentType)})
}

func (c *Call) replyValue(value []byte) error {
	if c.replied == c.pass.Turn() {
		return failReplied(c)
	}
	c.replied = c.pass.Turn()
	c.pass.Put(abi.PutReply, "", "", value)
	return nil
}

func failReplied(c *Call) error {
	c.fail(errReplied)
	return errReplied
}

// Log writes a line to the job's log, which "weir logs" shows. Logging is not transactional: lines
// of failed invocations are kept, and a replay logs them again.
func (c *Call) Log(line string) { c.log(abi.LogInfo, line) }

// Logf is like Log but formats the line with [fmt.Sprintf].
func (c *Call) Logf(format string, args ...any) {
	c.log(abi.LogInfo, fmt.Sprintf(format, args...))
}

// fail makes the invocation fail, whatever its handler returns.
func (c *Call) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.pass.Refuse()
}

// fault is what is odd about the running invocation, nil when only the result is full.
func (c *Call) fault() error {
	switch c.pass.Fault() {
	case abi.TooLong:
		return errTooLong
	case abi.Unput:
		return errUnput
	case abi.PutTwice:
		return errPut
	}
	return c.err
}

func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// bytesOf returns the bytes of s, which must not be changed. In a module, unsafe.Slice makes a call.
func bytesOf(s string) []byte {
	return *(*[]byte)(unsafe.Pointer(&struct {
		text     string
		capacity int
	}{s, len(s)}))
}
