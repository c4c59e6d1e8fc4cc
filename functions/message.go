package functions

import (
	"encoding/binary"
	"errors"
	"iter"
	"slices"

	"github.com/weir-run/weir/internal/base/tags"
)

// Kind says where a message comes from and so who waits for its answer.
type Kind uint8

const (
	KindSend    Kind = iota // from another function
	KindIngress             // from a record of an ingress
	KindRequest             // from an HTTP request: its answer leaves at the commit point
	KindRead                // a linearizable state read, or with TagEdit a write: never reaches a guest
	KindChange              // a change of a broadcast state, to one of its copies: likewise
	KindMigrate             // has no effect but that of the function's migrations, see FunctionSpec.Moves
)

// NoSender is the Sender of a message that no function sent.
const NoSender = 0xFFFF

// Message is one message for one address, as a view into bytes that its holder owns.
//
//	 0 u32 length of all, header included      12 u32 value length
//	 4 u16 target: function id of the job      16 i64 event time, unix ms
//	 6 u16 sender: function id, or NoSender    24 u32 extensions length
//	 8 u8  kind   9 u8 attempts so far         28 u32 key length
//	10 u16 sender key length                   32 key | sender key | value | extensions
//
// All little-endian, not padded. Function ids are those of the job's dictionary (Job.Functions), stable over versions.
type Message struct {
	Target    uint16
	Sender    uint16
	Kind      Kind
	Attempts  uint8
	Time      int64
	Key       []byte
	SenderKey []byte
	Value     []byte
	Ext       []byte // tagged extensions: AppendExt, Exts
}

// MessageHeader is the size of a message's fixed header in bytes.
const MessageHeader = 32

// MaxMessageBytes bounds one encoded message: 16 times Kafka's default record limit.
const MaxMessageBytes = 16 << 20

// ErrMessage reports bytes that are not a message.
var ErrMessage = errors.New("damaged message")

// Size is the number of bytes that AppendMessage writes.
func (m *Message) Size() int {
	return MessageHeader + len(m.Key) + len(m.SenderKey) + len(m.Value) + len(m.Ext)
}

// AppendMessage appends m in bytes.
func AppendMessage(b []byte, m *Message) []byte {
	size, from := m.Size(), len(b)
	b = slices.Grow(b, size)[:from+MessageHeader]
	h, le := (*[MessageHeader]byte)(b[from:]), binary.LittleEndian
	le.PutUint64(h[:], uint64(size)|uint64(m.Target)<<32|uint64(m.Sender)<<48)
	le.PutUint64(h[8:], uint64(m.Kind)|uint64(m.Attempts)<<8|uint64(uint16(len(m.SenderKey)))<<16|uint64(len(m.Value))<<32)
	le.PutUint64(h[16:], uint64(m.Time))
	le.PutUint64(h[24:], uint64(len(m.Ext))|uint64(len(m.Key))<<32)
	b = append(b, m.Key...)
	if len(m.SenderKey) > 0 {
		b = append(b, m.SenderKey...)
	}
	b = append(b, m.Value...)
	if len(m.Ext) > 0 {
		b = append(b, m.Ext...)
	}
	return b
}

// ParseMessage reads the message at the head of b into m, as views of b, and returns its length in bytes.
func ParseMessage(b []byte, m *Message) (int, error) {
	le := binary.LittleEndian
	if len(b) < MessageHeader {
		return 0, ErrMessage
	}
	h := (*[MessageHeader]byte)(b)
	sender := MessageHeader + uint64(le.Uint32(h[28:])) // where its key begins, as the next ones
	value := sender + uint64(le.Uint16(h[10:]))
	ext := value + uint64(le.Uint32(h[12:]))
	n := ext + uint64(le.Uint32(h[24:]))
	if n != uint64(le.Uint32(h[:])) || n > uint64(len(b)) {
		return 0, ErrMessage
	}
	m.Target, m.Sender = le.Uint16(h[4:]), le.Uint16(h[6:])
	m.Kind, m.Attempts = Kind(h[8]), h[9]
	m.Time = int64(le.Uint64(h[16:]))
	m.Key, m.SenderKey, m.Value, m.Ext = b[MessageHeader:sender:sender], b[sender:value:value], b[value:ext:ext], b[ext:n:n]
	return int(n), nil
}

// Tag names an extension of a message or of an egress record.
type Tag uint8

// The package internal/base/tags lists all tags, and describes their values.
const (
	TagType        Tag = tags.Type
	TagHeader      Tag = tags.Header
	TagCoordinates Tag = tags.Coordinates
	TagCorrelation Tag = tags.Correlation
	TagIdempotency Tag = tags.Idempotency
	TagRedrive     Tag = tags.Redrive
	TagTrace       Tag = tags.Trace
	TagAlone       Tag = tags.Alone
	TagEdit        Tag = tags.Edit
	TagErase       Tag = tags.Erase
	TagTombstone   Tag = tags.Tombstone
	TagTimestamp   Tag = tags.Timestamp
	TagWindowTimer Tag = tags.WindowTimer
	TagFiring      Tag = tags.Firing
	TagReadOnly    Tag = tags.ReadOnly
	TagAsync       Tag = tags.Async
	TagCall        Tag = tags.Call
	TagUser        Tag = tags.User
	TagLoading     Tag = tags.Loading
)

// AppendExt appends one extension: u8 tag, u8 0, u16 0, u32 length, value.
func AppendExt(b []byte, tag Tag, value []byte) []byte {
	b = append(b, byte(tag), 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(value)))
	return append(b, value...)
}

// AppendHeader appends one header as a TagHeader extension.
func AppendHeader(b []byte, key, value []byte) []byte {
	b = append(b, byte(TagHeader), 0, 0, 0)
	b = binary.LittleEndian.AppendUint32(b, uint32(2+len(key)+len(value)))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(key)))
	b = append(b, key...)
	return append(b, value...)
}

// Exts walks the extensions in b; it stops at the first damaged one. Unknown tags are for the caller to skip.
func Exts(b []byte) iter.Seq2[Tag, []byte] {
	return func(yield func(Tag, []byte) bool) {
		for end := extEnd(b); end > 0 && yield(Tag(b[0]), b[8:end:end]); end = extEnd(b) {
			b = b[end:]
		}
	}
}

// Ext is the first extension with this tag, or nil.
func Ext(b []byte, tag Tag) []byte {
	for end := extEnd(b); end > 0; end = extEnd(b) {
		if Tag(b[0]) == tag {
			return b[8:end:end]
		}
		b = b[end:]
	}
	return nil
}

// extEnd is where the extension at the head of b ends; 0 when there is none, or it is damaged.
func extEnd(b []byte) uint64 {
	if len(b) < 8 {
		return 0
	}
	if end := 8 + binary.LittleEndian.Uint64(b)>>32; end <= uint64(len(b)) {
		return end
	}
	return 0
}

// SplitHeader splits the value of a TagHeader extension; ok is false when it is damaged.
func SplitHeader(v []byte) (key, value []byte, ok bool) {
	if len(v) < 2 {
		return nil, nil, false
	}
	n := int(binary.LittleEndian.Uint16(v))
	if n > len(v)-2 {
		return nil, nil, false
	}
	return v[2 : 2+n : 2+n], v[2+n:], true
}

// OnlyExt says that b is one extension, which has that tag.
func OnlyExt(b []byte, tag Tag) bool {
	return len(b) >= 8 && binary.LittleEndian.Uint64(b) == uint64(tag)|uint64(len(b)-8)<<32
}
