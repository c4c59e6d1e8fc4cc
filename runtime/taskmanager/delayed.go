package taskmanager

import (
	"encoding/binary"
	"errors"

	"github.com/weir-run/weir/functions"
)

// delayed is a delayed message as an entry of the state has it, in the key group of its sender: so it is in every checkpoint, moves
// with its sender, and is there for every backend.
//
//	key    0 u16 function that sent it   2 u16 length of its key; bit 15: it has a token   4 key | token, or uvarint number
//	value  0 i64 due, unix ms   8 varint due less event time, ms   u8 flags, and what they say   value
//	       1  u16 function, uvarint length, key: who gets it, when that is not who sent it
//	       2  uvarint length, extensions
//
// All little-endian. The number keeps messages without a token apart.
type delayed struct {
	message functions.Message
	due     int64
	token   []byte // empty: none
	number  uint64 // without a token
}

const (
	tokened        = 1 << 15 // of the length of a key, which is below
	delayedToOther = 1 << 0
	delayedExt     = 1 << 1
)

var errDelayed = errors.New("damaged entry of a delayed message")

// appendName appends the key of the entry.
func (d *delayed) appendName(b []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, d.message.Sender)
	if len(d.token) == 0 {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(d.message.SenderKey)))
		return binary.AppendUvarint(append(b, d.message.SenderKey...), d.number)
	}
	b = binary.LittleEndian.AppendUint16(b, uint16(len(d.message.SenderKey))|tokened)
	return append(append(b, d.message.SenderKey...), d.token...)
}

// appendValue appends the value of the entry.
func (d *delayed) appendValue(b []byte) []byte {
	m := &d.message
	b = binary.LittleEndian.AppendUint64(b, uint64(d.due))
	b = binary.AppendVarint(b, d.due-m.Time)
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

// parse reads an entry, as views of it.
func (d *delayed) parse(name, value []byte) error {
	*d = delayed{message: functions.Message{Kind: functions.KindSend}}
	m := &d.message
	r := parts{b: name}
	m.Sender = r.uint16()
	n := r.uint16()
	m.SenderKey = r.take(uint64(n &^ tokened))
	if n&tokened != 0 {
		d.token = r.b
	} else {
		d.number = r.uvarint()
	}
	v := parts{b: value, bad: r.bad || (n&tokened != 0) != (len(d.token) > 0) || n&tokened == 0 && len(r.b) > 0}
	if due := v.take(8); !v.bad {
		d.due = int64(binary.LittleEndian.Uint64(due))
	}
	m.Time = d.due - v.varint()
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

// numberIn is the number in the key of an entry, and 0 when that has a token.
func numberIn(name []byte) uint64 {
	r := parts{b: name}
	r.uint16()
	n := r.uint16()
	if n&tokened != 0 {
		return 0
	}
	r.take(uint64(n))
	return r.uvarint()
}

// parts takes bytes apart; bad says that there were fewer than needed, and stays.
type parts struct {
	b   []byte
	bad bool
}

func (p *parts) take(n uint64) []byte {
	if p.bad || n > uint64(len(p.b)) {
		p.bad = true
		return nil
	}
	taken := p.b[:n:n]
	p.b = p.b[n:]
	return taken
}

func (p *parts) uint16() uint16 {
	if b := p.take(2); !p.bad {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

func (p *parts) uvarint() uint64 {
	v, n := binary.Uvarint(p.b)
	if n <= 0 {
		p.bad = true
		return 0
	}
	p.b = p.b[n:]
	return v
}

func (p *parts) varint() int64 {
	u := p.uvarint()
	return int64(u>>1) ^ -int64(u&1)
}
