package plan

import "github.com/weir-run/weir/functions"

// Lifetimes holds the TTL of each state of a function. It is nil if no state expires.
type Lifetimes []Lifetime

// Lifetime is the TTL of one state.
type Lifetime struct {
	Millis   int64 // 0 means no expiry
	AfterUse bool  // counted from the last use instead of the last write
}

// A value that expires after use may live 1/SlackDivisor of its TTL longer, so that reads renew it
// at most that many times per TTL.
const SlackDivisor = 16

func lifetimesOf(specs []functions.StateSpec) (l Lifetimes) {
	for i, s := range specs {
		if s.Expires == nil {
			continue
		}
		if l == nil {
			l = make(Lifetimes, len(specs))
		}
		l[i] = lifetimeOf(s.Expires)
	}
	return l
}

func lifetimeOf(e *functions.Expiry) Lifetime {
	if e == nil {
		return Lifetime{}
	}
	return Lifetime{e.Millis, e.After == functions.AfterUse}
}

// Expiry returns the expiry time of a value of the given state that is written now, or 0.
func (l Lifetimes) Expiry(state int, now int64) int64 {
	if l == nil {
		return 0
	}
	return l[state].Expiry(now)
}

// Expiry returns the expiry time of a value that is written now, or 0 if it never expires.
func (l Lifetime) Expiry(now int64) int64 {
	if l.Millis == 0 {
		return 0
	}
	if l.AfterUse {
		now += l.Millis / SlackDivisor
	}
	return now + l.Millis
}

// Covers reports whether a value that is used at a time can keep its current expiry time. That time is
// before now in a replay.
func (l Lifetime) Covers(expires, used, now int64) bool {
	return expires >= used+l.Millis && expires <= l.Expiry(now)
}

// renewed reports whether any of the states expires after use.
func (l Lifetimes) renewed() bool {
	for _, state := range l {
		if state.AfterUse {
			return true
		}
	}
	return false
}
