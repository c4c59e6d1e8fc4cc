package inputlog

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
)

// Keeps reports whether the log has the records of an ingress.
func Keeps(in *functions.Ingress) bool {
	kind, err := in.Connector().Declaration()
	return err == nil && kind.ReadsOnce
}

// AppendTarget adds a receiver for SetRecord. prefix precedes the record's key in its stored address.
func AppendTarget(targets []byte, function uint16, handler string, prefix []byte) []byte {
	return abi.AppendHeader(targets, handler, append(le.AppendUint16(nil, function), prefix...))
}

// SetRecord makes e a record, which is valid if it has no cause. It reuses the memory of e's extensions.
func (e *Entry) SetRecord(r *router.Rejected, origin, targets []byte) {
	var offset [12]byte
	le.PutUint64(offset[4:], uint64(r.Offset))
	ext := functions.AppendExt(functions.AppendExt(e.Message.Ext[:0], tags.Origin, origin), tags.Coordinates, offset[:])
	if r.Value == nil {
		ext = functions.AppendExt(ext, tags.Tombstone, nil)
	}
	if r.Cause != "" {
		ext = functions.AppendExt(ext, tags.Refused, []byte(r.Cause))
	}
	for _, h := range r.Headers {
		ext = abi.AppendHeader(ext, h.Key, h.Value)
	}
	e.Kind, e.Flags = Record, NoKey.If(r.NoKey)|Final.If(r.Final)|Oversized.If(r.Oversized)
	e.Message = functions.Message{Key: r.Key, SenderKey: targets, Value: r.Value, Time: r.Time, Ext: ext}
}

// If returns f or no flags.
func (f Flags) If(set bool) Flags {
	if set {
		return f
	}
	return 0
}

// Record reverses SetRecord.
func (e *Entry) Record() router.Rejected {
	r := router.Rejected{NoKey: e.Flags&NoKey != 0, Final: e.Flags&Final != 0}
	r.Value, r.Time, r.Oversized = e.Message.Value, e.Message.Time, e.Flags&Oversized != 0
	if len(e.Message.Key) > 0 {
		r.Key = e.Message.Key
	}
	for tag, value := range functions.Exts(e.Message.Ext) {
		switch {
		case tag == tags.Coordinates && len(value) == 12:
			r.Offset = int64(le.Uint64(value[4:]))
		case tag == tags.Tombstone:
			r.Value = nil
		case tag == tags.Refused:
			r.Cause = string(value)
		case tag == tags.Header:
			name, value, _ := functions.SplitHeader(value)
			r.Headers = append(r.Headers, router.Header{Key: string(name), Value: value})
		}
	}
	return r
}

// SetRequest gives e a request, without what belongs to its connection. It reuses the memory of e's
// extensions. No message has the header Authorization.
func (e *Entry) SetRequest(m *functions.Message) {
	ext := e.Message.Ext[:0]
	for tag, value := range functions.Exts(m.Ext) {
		if tag != tags.Correlation && tag != tags.Trace && tag != tags.Alone {
			ext = functions.AppendExt(ext, tag, value)
		}
	}
	e.Message = *m
	e.Message.Ext = ext
}

// Request returns the request for a replay. It appends the extensions to ext.
func (e *Entry) Request(ext []byte) functions.Message {
	var replayed [9]byte
	var nobody [8]byte
	le.PutUint64(replayed[:], uint64(e.Accepted))
	if e.Flags&Failed != 0 {
		replayed[8] = 1
	}
	m := e.Message
	m.Ext = functions.AppendExt(functions.AppendExt(append(ext, m.Ext...), tags.Correlation, nobody[:]), tags.Replayed, replayed[:])
	return m
}

// AcceptedAt returns when a replayed request was first accepted, and 0 for any other message.
func AcceptedAt(m *functions.Message) int64 {
	if b := functions.Ext(m.Ext, tags.Replayed); len(b) == 9 {
		return int64(le.Uint64(b))
	}
	return 0
}

// Acknowledged reports whether m is replayed, and neither failed nor was refused at first. If it is
// rejected now, it must become a dead letter, because its client cannot learn that.
func Acknowledged(m *functions.Message) bool {
	b := functions.Ext(m.Ext, tags.Replayed)
	first, _ := AnswerIn(m.Ext)
	return len(b) == 9 && b[8] == 0 && !first.Refusal
}
