package timers

import (
	"encoding/binary"
	"errors"

	"github.com/weir-run/weir/functions"
)

// Delayed is a delayed message. Its state entry has this little-endian layout:
//
//	key    u16 sender, u16 sender key length (bit 15: has a token), sender key,
//	       then the token or a uvarint number
//	value  i64 due time in Unix ms, varint due time minus event time, u8 flags,
//	       if flag 1: u16 target, uvarint length, key (the default target is the sender)
//	       if flag 2: uvarint length, extensions
//	       then the message value
type Delayed struct {
	Message functions.Message
	Due     int64
	Token   []byte // optional; replaces the sender's previous message with this token
	number  uint64 // distinguishes messages without a token
}

const (
	hasToken       = 1 << 15 // flag in the key length
	delayedToOther = 1 << 0
	delayedExt     = 1 << 1
)

var errDelayed = errors.New("corrupt delayed message entry")

// IsTimer reports whether an address sent the message to itself with a token.
func (d *Delayed) IsTimer() bool {
	m := &d.Message
	return len(d.Token) > 0 && m.Target == m.Sender && string(m.Key) == string(m.SenderKey)
}

// AppendKey appends the key of the entry.
func (d *Delayed) AppendKey(b []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, d.Message.Sender)
	if len(d.Token) == 0 {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(d.Message.SenderKey)))
		return binary.AppendUvarint(append(b, d.Message.SenderKey...), d.number)
	}
	b = binary.LittleEndian.AppendUint16(b, uint16(len(d.Message.SenderKey))|hasToken)
	return append(append(b, d.Message.SenderKey...), d.Token...)
}

// appendValue appends the value of the entry.
func (d *Delayed) appendValue(b []byte) []byte {
	m := &d.Message
	b = binary.LittleEndian.AppendUint64(b, uint64(d.Due))
	b = binary.AppendVarint(b, d.Due-m.Time)
	flags := len(b)
	b = append(b, 0)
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
func (d *Delayed) Parse(name, value []byte) error {
	*d = Delayed{Message: functions.Message{Kind: functions.KindSend}}
	m := &d.Message
	r := decoder{b: name}
	m.Sender = r.uint16()
	n := r.uint16()
	m.SenderKey = r.take(uint64(n &^ hasToken))
	if n&hasToken != 0 {
		d.Token = r.b
	} else {
		d.number = r.uvarint()
	}
	v := decoder{b: value, bad: r.bad || (n&hasToken != 0) != (len(d.Token) > 0) || n&hasToken == 0 && len(r.b) > 0}
	if due := v.take(8); !v.bad {
		d.Due = int64(binary.LittleEndian.Uint64(due))
	}
	m.Time = d.Due - v.varint()
	m.Target, m.Key = m.Sender, m.SenderKey
	flags := v.take(1)
	if v.bad || flags[0]&^(delayedToOther|delayedExt) != 0 {
		return errDelayed
	}
	if flags[0]&delayedToOther != 0 {
		m.Target = v.uint16()
		m.Key = v.take(v.uvarint())
	}
	if flags[0]&delayedExt != 0 {
		m.Ext = v.take(v.uvarint())
	}
	if v.bad {
		return errDelayed
	}
	m.Value = v.b
	return nil
}

// numberIn returns the number in an entry's key, or 0 if the key has a token.
func numberIn(name []byte) uint64 {
	r := decoder{b: name}
	r.uint16()
	n := r.uint16()
	if n&hasToken != 0 {
		return 0
	}
	r.take(uint64(n))
	return r.uvarint()
}

// decoder reads fields from b. After a short read, bad stays set.
type decoder struct {
	b   []byte
	bad bool
}

func (p *decoder) take(n uint64) []byte {
	if p.bad || n > uint64(len(p.b)) {
		p.bad = true
		return nil
	}
	taken := p.b[:n:n]
	p.b = p.b[n:]
	return taken
}

func (p *decoder) uint16() uint16 {
	if b := p.take(2); !p.bad {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

func (p *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(p.b)
	if n <= 0 {
		p.bad = true
		return 0
	}
	p.b = p.b[n:]
	return v
}

func (p *decoder) varint() int64 {
	u := p.uvarint()
	return int64(u>>1) ^ -int64(u&1)
}
