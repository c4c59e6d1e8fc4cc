package weir

import "time"

// TTL makes a value expire d after it was last set. An expired value is absent, and its memory is
// released. Call TTL once, in the declaration:
//
//	var seen = weir.Int64("seen").TTL(24 * time.Hour)
//
// Expiry uses processing time ([Call.Now]) in milliseconds. The deployment is rejected if d is not
// positive or exceeds 10 years.
func (v Number) TTL(d time.Duration) Number {
	expire(v.slot, "write", d)
	return v
}

// IdleTTL is like TTL but counts from the function's last successful invocation for the key,
// whether or not it accessed the state. The value may live up to d/16 longer.
func (v Number) IdleTTL(d time.Duration) Number {
	expire(v.slot, "use", d)
	return v
}

// TTL makes the value expire d after it was last set. See [Number.TTL].
func (v *Value[T]) TTL(d time.Duration) *Value[T] {
	expire(v.slot, "write", d)
	return v
}

// IdleTTL makes the state expire after its key has been idle for d. See [Number.IdleTTL].
func (v *Value[T]) IdleTTL(d time.Duration) *Value[T] {
	expire(v.slot, "use", d)
	return v
}

// TTL makes each entry expire d after it was last set. See [Number.TTL]. A broadcast state cannot
// have a TTL.
func (m *MapState[K, V]) TTL(d time.Duration) *MapState[K, V] {
	expire(m.slot, "write", d)
	return m
}

// IdleTTL makes each entry expire d after a successful invocation last set or read it. Get, Exists
// and iteration count as reads. An entry may live up to d/16 longer.
func (m *MapState[K, V]) IdleTTL(d time.Duration) *MapState[K, V] {
	expire(m.slot, "use", d)
	return m
}

// TTL makes each entry expire d after it was appended. The remaining entries are renumbered from 0.
// See [Number.TTL].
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
