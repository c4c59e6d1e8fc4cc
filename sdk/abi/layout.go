package abi

import "strconv"

// Version is the ABI version that this package implements and weir_abi returns.
const Version = 1

// Error codes that weir_batch returns instead of a length.
const (
	GuestFull     = -1 // the output buffer is too small
	GuestVersion  = -2 // the batch has an unsupported version
	GuestBatch    = -3 // the batch is corrupt
	GuestFunction = -4 // a function index is out of range
	GuestRefused  = -5 // the host rejected a buffered write; see Sets
)

// Failure codes of a message. Codes below 256 are reserved; a guest may define higher ones.
const (
	CodeError = 1 // the function returned an error
	CodePanic = 2 // the function panicked
	CodeValue = 3 // the value cannot be decoded, so a retry would fail too
)

// Levels for the log import. They match those of log/slog.
const (
	LogDebug = -4
	LogInfo  = 0
	LogWarn  = 4
	LogError = 8
)

// Message kinds. They match functions.Kind.
const (
	KindSend    = 0 // from another function
	KindIngress = 1 // from an ingress record
	KindRequest = 2 // from an HTTP request, which waits for a reply
	KindMigrate = 5 // only migrates states, and as many entries as its value says in decimal

	KindCheck = 12 // the function only decodes its states; see docs/internals/abi.md
)

// Extension tags. They match functions.Tag.
const (
	TagType        = 1
	TagHeader      = 2
	TagCoordinates = 3
	TagTombstone   = 11 // on a message, empty: the input record has a null value
	TagTimestamp   = 12 // on an egress op: the record's timestamp, i64 Unix milliseconds, at least 0
	TagWatermark   = 16 // on every message to an event-time function: its watermark as an i64
	TagInOrder     = 17 // on a message or timer that an ordered function receives in event-time order
)

// OpKind is the kind of an [Op].
type OpKind uint8

const (
	Send   OpKind = 1 // a message to a function
	Egress OpKind = 2 // a record to an egress
	Reply  OpKind = 3 // the response to a request
	Later  OpKind = 4 // a delayed message to a function
	Cancel OpKind = 5 // cancels the delayed message with a token
)

// Limits of delayed messages. Exceeding one fails the invocation.
const (
	// MaxDelay is 10 years in milliseconds. A longer delay is almost certainly a unit error.
	MaxDelay = 10 * 365 * 24 * 3600 * 1000
	// MaxToken is the maximum length of a token in bytes.
	MaxToken = 255
)

// Flags of an op.
const (
	NoKey   = 1
	NoValue = 2
)

// Op is an effect other than a state write. The slices of a decoded Op are views of the result.
type Op struct {
	Kind    OpKind
	Message int    // index of its message in the group
	Target  []byte // "namespace/name" of a function, or the id of an egress
	Key     []byte
	Value   []byte
	NoKey   bool   // the record's key is null, as opposed to empty
	NoValue bool   // the record is a tombstone
	Topic   []byte // Egress: the topic, or empty for the default. Later and Cancel: the token
	Type    []byte // value type name, or empty
	Ext     []byte // headers, as AppendHeader writes them
	Delay   int64  // Later: 1 to MaxDelay milliseconds. Otherwise 0
}

// StateWrite is the value of one state after a group. Value is a view of the result.
type StateWrite struct {
	Index  int // index into the function's states; the caller checks the range
	Delete bool
	Value  []byte
}

// Message is a message of a group, as the host encodes it.
//
// ID is a per-task counter that restarts at zero in each attempt. It is not unique within a job and
// changes on a retry or replay, so it cannot serve as an idempotency key.
type Message struct {
	Kind       uint8
	Time       int64  // event time, unix ms
	ID         uint64 // seeds the message's random numbers, with the batch's seed
	Type       []byte // value type name, or empty; at most 64 KiB - 1
	SenderType []byte // "namespace/name", or empty; at most 64 KiB - 1
	SenderKey  []byte
	Value      []byte
	Ext        []byte
}

// Error describes a defect in a batch or a result and its byte offset. The What field holds one of
// the fixed phrases used in the test vectors.
type Error struct {
	Result bool // true for a result, false for a batch
	What   string
	At     int
}

func (e *Error) Error() string {
	subject := "batch"
	if e.Result {
		subject = "result"
	}
	return "damaged " + subject + ": " + e.What + " at byte " + strconv.Itoa(e.At)
}

// Version reports whether the error is a version mismatch rather than corruption.
func (e *Error) Version() bool { return e.What == faultVersion }

// Values of Error.What.
const (
	faultShort   = "too short"              // a block or part ends outside of its container
	faultVersion = "unknown version"        // not Version
	faultGroups  = "wrong number of groups" // not as many as the header, or the batch, has
	faultLength  = "wrong length"           // a block's length is not that of its parts
	faultKind    = "unknown kind"           // of an op or a state write
	faultDone    = "wrong done count"       // not all messages done and none failed, or a failure after the last
	faultMessage = "wrong message index"    // of an op: not below done, or lower than the one before
	faultState   = "wrong state index"      // of a state write: not above the one before
	faultReply   = "second reply"           // to the same message
)

const (
	batchHeader   = 32
	groupHeader   = 24
	stateHeader   = 8
	messageHeader = 40
	resultHeader  = 16
	groupResult   = 32
	writeHeader   = 8
	opHeader      = 40
	extHeader     = 8

	// MaxBytes is the maximum size of a batch or a result. It is small enough that a guest can add
	// a few lengths without overflowing 32 bits.
	MaxBytes = 1 << 28
)

func pad8(n int) int { return (n + 7) &^ 7 }

// AppendExt appends one extension.
func AppendExt(b []byte, tag uint8, value []byte) []byte {
	b = append(b, tag, 0, 0, 0)
	b = le.AppendUint32(b, uint32(len(value)))
	return append(b, value...)
}

// AppendHeader appends a header extension: u16 key length, key, value. The caller must ensure that
// the key does not exceed [MaxName].
func AppendHeader[K, V ~string | ~[]byte](b []byte, key K, value V) []byte {
	b = append(b, TagHeader, 0, 0, 0)
	b = le.AppendUint32(b, uint32(2+len(key)+len(value)))
	b = le.AppendUint16(b, uint16(len(key)))
	b = append(b, key...)
	return append(b, value...)
}

// NextExt splits the first extension off b. ok is false if b is empty or corrupt.
func NextExt(b []byte) (tag uint8, value, rest []byte, ok bool) {
	if len(b) < extHeader {
		return 0, nil, nil, false
	}
	n := uint64(le.Uint32(b[4:]))
	if n > uint64(len(b)-extHeader) {
		return 0, nil, nil, false
	}
	end := extHeader + int(n)
	return b[0], b[extHeader:end:end], b[end:], true
}

// SplitHeader decodes the value of a TagHeader extension. ok is false if it is corrupt.
func SplitHeader(v []byte) (key, value []byte, ok bool) {
	if len(v) < 2 {
		return nil, nil, false
	}
	n := int(le.Uint16(v))
	if n > len(v)-2 {
		return nil, nil, false
	}
	return v[2 : 2+n : 2+n], v[2+n:], true
}
