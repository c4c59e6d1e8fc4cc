package memory

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// A timer here is any delayed message with a token. Timers have very similar keys and values:
//
//	key    u16 function   u16 length A of the address's key, with bit 15   A bytes   token
//	value  i64 due time, whose upper half (the era) changes every 50 days   the rest
//
// The function, token and era form a "mold", which a table stores once. The remainder is in a slab,
// little endian:
//
//	0  4  mark, as in every entry
//	4  4  the next timer in its bucket, in native byte order
//	8  2  bits 10 to 14 mold, bits 4 to 9 length K, bits 0 to 3 length V
//	   4  only if K is 63: the real K and V. V is 65535 for a large value, stored as a 4-byte ID
//	   K  the address's key, or the whole key if there is no mold
//	   V  the value without bytes 4 to 7, or the whole value if there is no mold
//
// The packing is lossless, and blocks do not use it. A timer that fits no mold just takes more
// space.
const (
	timerBytes   = 10
	lengthsBytes = 4

	moldShift  = 10
	maxMolds   = 1<<5 - 1 // 0 is none; small, because a timer with a unique token searches them all
	keyShift   = 4
	longKey    = 1<<6 - 1
	shortValue = 1<<4 - 1
	largeValue = 1<<16 - 1

	addressAt = 4       // offset in a key
	withToken = 1 << 15 // flag in the length of the address's key
	eraAt     = 4       // offset in a value
	restAt    = 8
	// maxMoldToken keeps molds small, because they are on the Go heap and not counted.
	maxMoldToken = 64
)

// mold is the part that many timers share.
type mold struct {
	function uint16
	era      uint32
	hash     uint32 // of the token, so that a search reads no other tokens
	token    string
	timers   int // 0 if the mold is unused
}

func isTimer(e *statestore.Entry) bool {
	return e.State == functions.DelayedState && hasToken(e.Key)
}

func hasToken(key []byte) bool {
	return len(key) >= addressAt && binary.LittleEndian.Uint16(key[2:])&withToken != 0
}

func formOf(p []byte) uint16     { return binary.LittleEndian.Uint16(p[8:]) }
func setForm(p []byte, f uint16) { binary.LittleEndian.PutUint16(p[8:], f) }
func moldOf(p []byte) int        { return int(formOf(p) >> moldShift) }

// places returns the offsets of a timer's key, value and end. It is small enough to be inlined.
func places(p []byte) (key, value, end int) {
	form := int(formOf(p))
	key, k, v := timerBytes, form>>keyShift&longKey, form&shortValue
	if k == longKey {
		lengths := binary.LittleEndian.Uint32(p[timerBytes:])
		if key, k, v = timerBytes+lengthsBytes, int(uint16(lengths)), int(lengths>>16); v == largeValue {
			v = largeIDBytes
		}
	}
	return key, key + k, key + k + v
}

func isLarge(p []byte) bool {
	return formOf(p)>>keyShift&longKey == longKey && binary.LittleEndian.Uint16(p[timerBytes+2:]) == largeValue
}

// packing is how an entry will be stored in the slab.
type packing struct {
	mold  int
	key   []byte
	value int // bytes
	large bool
}

// packingOf chooses a packing, and counts the entry as a user of its mold.
func (x *timers) packingOf(e *statestore.Entry) packing {
	if len(e.Value) > maxInlineBytes {
		return packing{key: e.Key, value: largeIDBytes, large: true}
	}
	end := addressAt + int(binary.LittleEndian.Uint16(e.Key[2:])&^withToken)
	if end <= len(e.Key) && len(e.Key)-end <= maxMoldToken && len(e.Value) >= restAt {
		if m := x.moldFor(binary.LittleEndian.Uint16(e.Key), binary.LittleEndian.Uint32(e.Value[eraAt:]), e.Key[end:]); m != 0 {
			x.molds[m-1].timers++
			return packing{mold: m, key: e.Key[addressAt:end], value: len(e.Value) - (restAt - eraAt)}
		}
	}
	return packing{key: e.Key, value: len(e.Value)}
}

// moldFor finds or creates a mold. It returns 0 if there are too many.
func (x *timers) moldFor(function uint16, era uint32, token []byte) int {
	free, hash := len(x.molds), timerTag(token)
	for i := range x.molds {
		m := &x.molds[i]
		if m.hash == hash && m.function == function && m.era == era && m.token == string(token) {
			return i + 1
		}
		if m.timers == 0 {
			free = i
		}
	}
	if free == maxMolds {
		return 0
	}
	if free == len(x.molds) {
		x.molds = append(x.molds, mold{})
	}
	x.molds[free] = mold{function: function, era: era, hash: hash, token: string(token)}
	return free + 1
}

func (k *packing) long() bool { return k.large || len(k.key) >= longKey || k.value > shortValue }

func (k *packing) size() int {
	if k.long() {
		return timerBytes + lengthsBytes + len(k.key) + k.value
	}
	return timerBytes + len(k.key) + k.value
}

// pack writes a timer, except for its mark and link.
func (t *table) pack(p []byte, k *packing, e *statestore.Entry) error {
	at := timerBytes
	if k.long() {
		setForm(p, uint16(k.mold<<moldShift|longKey<<keyShift))
		binary.LittleEndian.PutUint16(p[at:], uint16(len(k.key)))
		binary.LittleEndian.PutUint16(p[at+2:], uint16(k.value))
		at += lengthsBytes
	} else {
		setForm(p, uint16(k.mold<<moldShift|len(k.key)<<keyShift|k.value))
	}
	at += copy(p[at:], k.key)
	switch {
	case k.large:
		id, err := t.keepLarge(e.Value)
		if err != nil {
			return err
		}
		binary.LittleEndian.PutUint16(p[timerBytes+2:], largeValue)
		binary.LittleEndian.PutUint32(p[at:], id)
	case k.mold == 0:
		copy(p[at:], e.Value)
	default:
		putMolded(p[at:], e.Value)
	}
	return nil
}

// holds reports whether p is the timer with a key.
func (x *timers) holds(p, key []byte) bool {
	from, to, _ := places(p)
	if moldOf(p) == 0 {
		return string(p[from:to]) == string(key)
	}
	m, end := &x.molds[moldOf(p)-1], addressAt+to-from
	return len(key) == end+len(m.token) && string(key[addressAt:end]) == string(p[from:to]) &&
		binary.LittleEndian.Uint32(key) == m.keyHead(to-from) && string(key[end:]) == m.token
}

// keyHead returns the 4 bytes before the address in a key.
func (m *mold) keyHead(addressBytes int) uint32 {
	return uint32(m.function) | uint32(addressBytes|withToken)<<16
}

func (x *timers) appendKey(b, p []byte) []byte {
	from, to, _ := places(p)
	if moldOf(p) == 0 {
		return append(b, p[from:to]...)
	}
	m := &x.molds[moldOf(p)-1]
	b = binary.LittleEndian.AppendUint32(b, m.keyHead(to-from))
	return append(append(b, p[from:to]...), m.token...)
}

// timerValue returns a timer's value. If it must be unpacked, it is appended to b.
func (t *table) timerValue(b, p []byte) (value, grown []byte) {
	_, from, to := places(p)
	switch {
	case isLarge(p):
		return t.large[binary.LittleEndian.Uint32(p[from:])], b
	case moldOf(p) == 0:
		return p[from:to:to], b
	}
	at := len(b)
	b = binary.LittleEndian.AppendUint32(b, binary.LittleEndian.Uint32(p[from:]))
	b = binary.LittleEndian.AppendUint32(b, t.timers.molds[moldOf(p)-1].era)
	b = append(b, p[from+eraAt:to]...)
	return b[at:len(b):len(b)], b
}

// isDue reports whether a timer's due time equals due.
func (t *table) isDue(p []byte, due int64) bool {
	if m := moldOf(p); m != 0 {
		_, at, _ := places(p)
		return binary.LittleEndian.Uint32(p[at:]) == uint32(due) && t.timers.molds[m-1].era == uint32(due>>32)
	}
	value, _ := t.timerValue(nil, p)
	return len(value) >= restAt && int64(binary.LittleEndian.Uint64(value)) == due
}

// overwriteTimer replaces a timer's value in place, if its size and mold are unchanged.
func (t *table) overwriteTimer(p []byte, e *statestore.Entry) bool {
	_, from, to := places(p)
	m := moldOf(p)
	if m == 0 || len(e.Value) != to-from+restAt-eraAt || binary.LittleEndian.Uint32(e.Value[eraAt:]) != t.timers.molds[m-1].era {
		return false
	}
	t.rememberTimer(e, p)
	putMolded(p[from:], e.Value)
	return true
}

// putMolded writes a value without its era.
func putMolded(to, value []byte) {
	*(*[eraAt]byte)(to) = [eraAt]byte(value)
	copy(to[eraAt:], value[restAt:])
}
