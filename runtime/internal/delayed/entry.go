// Package delayed defines how a delayed message is stored. Tasks write these entries, and state
// queries read them from checkpoints.
package delayed

import (
	"encoding/binary"
	"errors"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
)

// Entry is a delayed message. Its state entry has this little-endian layout:
//
//	key    u16 sender, u16 sender key length (bit 15: has a token), sender key,
//	       then the token or a uvarint number
//	value  i64 due time in Unix ms, varint due time minus event time, u8 flags,
//	       if flag 1: u16 target, uvarint length, key (the default target is the sender)
//	       if flag 2: uvarint length, extensions
//	       then the message value
//
// Flag 4 marks an event-time timer.
type Entry struct {
	Message functions.Message
	Due     int64
	Event   bool   // Due is compared with the sender's watermark instead of the clock
	Token   []byte // optional; replaces the sender's previous message with this token
	Number  uint64 // distinguishes messages without a token
}

const (
	hasToken       = 1 << 15 // flag in the key length
	delayedToOther = 1 << 0
	delayedExt     = 1 << 1
	delayedEvent   = 1 << 2
)

// ErrCorrupt reports an entry that cannot be decoded.
var ErrCorrupt = errors.New("corrupt delayed message entry")

// IsTimer reports whether an address sent the message to itself with a token.
func (d *Entry) IsTimer() bool {
	m := &d.Message
	return len(d.Token) > 0 && m.Target == m.Sender && string(m.Key) == string(m.SenderKey)
}

// FiredBefore reports whether the timer fired before a restore, and waits for a held call to fire again.
func (d *Entry) FiredBefore() bool { return len(functions.Ext(d.Message.Ext, tags.Paused)) > 8 }

// AppendKey appends the key of the entry.
func (d *Entry) AppendKey(b []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, d.Message.Sender)
	if len(d.Token) == 0 {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(d.Message.SenderKey)))
		return binary.AppendUvarint(append(b, d.Message.SenderKey...), d.Number)
	}
	b = binary.LittleEndian.AppendUint16(b, uint16(len(d.Message.SenderKey))|hasToken)
	return append(append(b, d.Message.SenderKey...), d.Token...)
}

// AppendValue appends the value of the entry.
func (d *Entry) AppendValue(b []byte) []byte {
	m := &d.Message
	b = binary.LittleEndian.AppendUint64(b, uint64(d.Due))
	b = binary.AppendVarint(b, d.Due-m.Time)
	flags := len(b)
	b = append(b, 0)
	if d.Event {
		b[flags] |= delayedEvent
	}
	if m.Target != m.Sender || string(m.Key) != string(m.SenderKey) {
		b[flags] |= delayedToOther
		b = binary.LittleEndian.AppendUint16(b, m.Target)
		b = append(binary.AppendUvarint(b, uint64(len(m.Key))), m.Key...)
	}
	if len(m.Ext) > 0 {
		b[flags] |= delayedExt
		b = append(binary.AppendUvarint(b, uint64(len(m.Ext))), m.Ext...)
	}
	return append(b, m.Value...)
}

// Parse decodes a state entry. The result refers to name and value.
func (d *Entry) Parse(name, value []byte) error {
	*d = Entry{Message: functions.Message{Kind: functions.KindSend}}
	m := &d.Message
	r := Decoder{Rest: name}
	m.Sender = r.uint16()
	n := r.uint16()
	m.SenderKey = r.Take(uint64(n &^ hasToken))
	if n&hasToken != 0 {
		d.Token = r.Rest
	} else {
		d.Number = r.Uvarint()
	}
	v := Decoder{Rest: value, bad: r.bad || (n&hasToken != 0) != (len(d.Token) > 0) || n&hasToken == 0 && len(r.Rest) > 0}
	if due := v.Take(8); !v.bad {
		d.Due = int64(binary.LittleEndian.Uint64(due))
	}
	m.Time = d.Due - v.varint()
	m.Target, m.Key = m.Sender, m.SenderKey
	flags := v.Take(1)
	if v.bad || flags[0]&^(delayedToOther|delayedExt|delayedEvent) != 0 {
		return ErrCorrupt
	}
	d.Event = flags[0]&delayedEvent != 0
	if flags[0]&delayedToOther != 0 {
		m.Target = v.uint16()
		m.Key = v.Take(v.Uvarint())
	}
	if flags[0]&delayedExt != 0 {
		m.Ext = v.Take(v.Uvarint())
	}
	if v.bad {
		return ErrCorrupt
	}
	m.Value = v.Rest
	return nil
}

// SplitKey returns the sender in an entry's key, and the token or encoded number that follows it.
func SplitKey(name []byte) (function uint16, key, rest []byte, ok bool) {
	r := Decoder{Rest: name}
	function = r.uint16()
	key = r.Take(uint64(r.uint16() &^ hasToken))
	return function, key, r.Rest, !r.bad
}

// NumberIn returns the number in an entry's key, or 0 if the key has a token.
func NumberIn(name []byte) uint64 {
	r := Decoder{Rest: name}
	r.uint16()
	n := r.uint16()
	if n&hasToken != 0 {
		return 0
	}
	r.Take(uint64(n))
	return r.Uvarint()
}

// Decoder reads fields from Rest. After a short read, bad stays set.
type Decoder struct {
	Rest []byte
	bad  bool
}

// Take reads n bytes.
func (p *Decoder) Take(n uint64) []byte {
	if p.bad || n > uint64(len(p.Rest)) {
		p.bad = true
		return nil
	}
	taken := p.Rest[:n:n]
	p.Rest = p.Rest[n:]
	return taken
}

func (p *Decoder) uint16() uint16 {
	if b := p.Take(2); !p.bad {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

// Uvarint reads an unsigned varint.
func (p *Decoder) Uvarint() uint64 {
	v, n := binary.Uvarint(p.Rest)
	if n <= 0 {
		p.bad = true
		return 0
	}
	p.Rest = p.Rest[n:]
	return v
}

func (p *Decoder) varint() int64 {
	u := p.Uvarint()
	return int64(u>>1) ^ -int64(u&1)
}
