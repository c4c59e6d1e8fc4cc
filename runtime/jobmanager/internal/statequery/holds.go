package statequery

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-run/weir/runtime/internal/held"
)

// PendingHold is a token under which a function holds replies.
type PendingHold struct {
	Token    string    `json:"token"`
	Requests int       `json:"requests" doc:"Number of held requests. It includes up to 256 without an Idempotency-Key, whose clients may have left."`
	Expires  time.Time `json:"expires" doc:"When the last request is forgotten."`
	Failure  string    `json:"failure,omitempty" doc:"Error of a failed step, while other steps can still complete the reply."`
}

// ParseHold decodes the entry of a token. Requests is 0 if none waits at now, or after an error.
func ParseHold(token, value []byte, now int64) (PendingHold, error) {
	waiters, err := held.ParseWaiters(value, now)
	hold, expires := PendingHold{Token: string(token)}, now
	for _, w := range waiters {
		if w.Failed() || w.Retries != "" {
			continue
		}
		hold.Requests++
		if expires = max(expires, w.Expires); w.Failure != nil {
			hold.Failure = w.Failure.Detail
		}
	}
	hold.Expires = time.UnixMilli(expires).UTC()
	return hold, err
}

// addHold counts a token if requests wait for it, and lists it if it is among the first.
func (v *PendingView) addHold(token, value []byte, now int64) error {
	hold, err := ParseHold(token, value, now)
	if hold.Requests == 0 {
		return err
	}
	at, _ := slices.BinarySearchFunc(v.Holds, hold, func(a, b PendingHold) int { return cmp.Compare(a.Token, b.Token) })
	v.TotalHolds++
	v.Holds = slices.Insert(v.Holds, at, hold)[:min(v.TotalHolds, maxPending)]
	return nil
}
