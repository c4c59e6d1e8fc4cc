package weir

import "time"

// TTL lets a value go by itself, d after it was last set: then it is absent, and its memory is given back. It is said where the state is
// declared, once:
//
//	var seen = weir.Int64("seen").TTL(24 * time.Hour)
//
// The time is the platform's, as Call.Now reads it, in ms. A d that is not positive, or above ten years, is refused when the module is
// deployed.
func (v Number) TTL(d time.Duration) Number {
	expire(v.slot, "write", d)
	return v
}

// IdleTTL is TTL counted from the last call of the function for this key that succeeded, whether or not it has looked at the value. The
// value stays for up to a sixteenth longer.
func (v Number) IdleTTL(d time.Duration) Number {
	expire(v.slot, "use", d)
	return v
}

// TTL is that of a Number.
func (v *Value[T]) TTL(d time.Duration) *Value[T] {
	expire(v.slot, "write", d)
	return v
}

// IdleTTL is that of a Number.
func (v *Value[T]) IdleTTL(d time.Duration) *Value[T] {
	expire(v.slot, "use", d)
	return v
}

// TTL is that of a Number for each entry, counted from when it was last set. A broadcast state has none.
func (m *MapState[K, V]) TTL(d time.Duration) *MapState[K, V] {
	expire(m.slot, "write", d)
	return m
}

// IdleTTL is TTL counted from the last call that succeeded and has set or read the entry: by Get, by Exists, or as one that a walk came to. The entry
// stays for up to a sixteenth longer.
func (m *MapState[K, V]) IdleTTL(d time.Duration) *MapState[K, V] {
	expire(m.slot, "use", d)
	return m
}

// TTL is that of a Number for each entry, counted from when it was appended: those behind it move up.
func (l *ListState[T]) TTL(d time.Duration) *ListState[T] {
	expire(l.entries.slot, "write", d)
	return l
}

func expire(slot int, after string, d time.Duration) {
	s := &registered.states[slot-1]
	if s.expires != "" {
		panic("weir: state " + quoted(s.name) + " has more than one TTL")
	}
	s.expires, s.ttl = after, int64((d+time.Millisecond-1)/time.Millisecond)
}
