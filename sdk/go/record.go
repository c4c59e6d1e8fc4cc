package weir

import (
	"errors"
	"time"

	"github.com/weir-run/weir/sdk/abi"
)

// Record builds an output record. Get one from [Call.Egress], optionally set its topic, headers and
// timestamp, and call one of the Put methods before starting another. Setting any of these without
// calling Put fails the invocation.
type Record struct {
	call *Call
	id   string
	op   abi.PutOp // abi.PutStaged when it has a topic or headers
}

var (
	errTimestamp = errors.New("record timestamp is before 1970; omit Timestamp to use the current time")
	errUnput     = errors.New("a record was given a topic or headers, but Put was not called on it")
	errPut       = errors.New("a record with a topic or headers was put twice, or after another was started")
	errTooLong   = errors.New("a function type, egress, topic, value type or header name is longer than 65535 bytes")
)

// Egress starts a record for the egress with this ID. It goes to the egress's default topic unless
// [Record.Topic] sets another.
func (c *Call) Egress(id string) Record { return Record{c, id, abi.PutRecord} }

// Topic sets the record's topic. If the egress lists topics in module.yaml, it must be one of them.
func (r Record) Topic(topic string) Record {
	r = r.stage()
	r.call.pass.StageTopic(topic)
	return r
}

// Header adds a header. Headers keep their order, and names may repeat.
func (r Record) Header(name, value string) Record {
	r = r.stage()
	r.call.pass.StageHeader(name, value)
	return r
}

// Timestamp sets the record's Kafka timestamp. The default is [Call.Now]. A time before 1970 fails
// the invocation. If the topic rejects the timestamp (message.timestamp.before.max.ms or
// message.timestamp.after.max.ms), Weir writes the record, and those batched with it, with the
// current time instead.
func (r Record) Timestamp(t time.Time) Record {
	r = r.stage()
	if t.UnixMilli() < 0 {
		r.call.fail(errTimestamp)
	}
	r.call.pass.StageTimestamp(t.UnixMilli())
	return r
}

func (r Record) stage() Record {
	if r.op != abi.PutStaged {
		r.call.pass.Stage()
	}
	r.op = abi.PutStaged
	return r
}

// Put writes the record, with n as decimal text, if the invocation succeeds. As in StateFun, an
// empty key produces a record with a null key.
func (r Record) Put(key string, n int64) { r.call.pass.PutInt(r.op, r.id, key, n) }

// PutString is like Put for a string.
func (r Record) PutString(key, s string) {
	r.call.pass.PutText(r.op, r.id, key, s)
}

// PutBytes is like Put for bytes. It copies value.
func (r Record) PutBytes(key string, value []byte) {
	r.call.pass.Put(r.op, r.id, key, value)
}

// PutJSON is like Put but encodes v as JSON. An encoding error fails the invocation.
func (r Record) PutJSON(key string, v any) {
	text, _ := r.call.json(v)
	r.call.pass.Put(r.op, r.id, key, text)
}

// PutTombstone writes a record with a null value, which deletes the key in a compacted topic.
func (r Record) PutTombstone(key string) { r.call.pass.PutTombstone(r.op, r.id, key) }
