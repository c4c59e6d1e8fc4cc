package workflow

import (
	"bytes"
	"fmt"

	"github.com/weir-run/weir/sdk/abi"
)

const statusConflict = 409

func isUnknown(result *abi.Record) bool {
	return abi.PseudoHeader(result.Ext, abi.HeaderUnknown) != nil
}

func markUnknown(ext []byte) []byte {
	return abi.AppendHeader(bytes.Clone(ext), abi.HeaderUnknown, "1")
}

// judge returns the result that a step gets. The host knows only the attempts of that step, but a 409
// or a failure also says nothing if another request has sent the same key with an unknown outcome.
func (m *Machine) judge(p *Pending, result abi.Record) abi.Record {
	if p.Kind != abi.RecordRequest || result.Flags&abi.FlagFailed == 0 && result.Status != statusConflict {
		return result
	}
	c := m.requestOf(p)
	if isUnknown(&result) {
		m.warnOfKeylessFetch(c)
		return result
	}
	other, key := "", keyHash(c.ownKey())
	if step := m.stepInDoubt(p, c); step != 0 {
		other = fmt.Sprint("step ", step)
	} else if m.Run.doubts.has(key) || m.Run.inherited.has(key) {
		other = "an earlier request"
	}
	switch {
	case other == "":
	case result.Status == statusConflict:
		text := fmt.Sprintf("the service responded with status 409, and may still be working on %s, which has the same Idempotency-Key; the outcome is unknown", other)
		result = abi.Record{Step: p.Step, Flags: abi.FlagFailed, Aux: []byte(text), Ext: markUnknown(nil)}
	default:
		result.Aux = fmt.Appendf(nil, "%s; the outcome is unknown, because %s has the same Idempotency-Key", result.Aux, other)
		result.Ext = markUnknown(result.Ext)
	}
	return result
}

// requestOf returns the command of an open request, or an empty one if the journal is corrupt.
func (m *Machine) requestOf(p *Pending) *Command {
	e, _ := ParseEntry(m.Host.Get(ID{Journal, p.entry})) // the next replay reports an error
	for i := range e.Commands {
		if c := &e.Commands[i]; c.Kind == abi.RecordRequest && c.Step == p.Step {
			return c
		}
	}
	return &Command{}
}

// stepInDoubt returns another request with the key of c whose outcome was not known when c was made,
// or 0.
func (m *Machine) stepInDoubt(p *Pending, c *Command) (step uint32) {
	key, first := c.ownKey(), firstAttempt(&c.Record)
	if key == nil && first == c.Step {
		return 0
	}
	doubted := map[uint32]bool{}
	for n := range m.Run.Entries {
		e, _ := ParseEntry(m.Host.Get(ID{Journal, n})) // as in requestOf
		if n <= p.entry && e.Event.Kind == abi.RecordResult && !isUnknown(&e.Event) {
			delete(doubted, e.Event.Step)
		}
		for i := range e.Commands {
			other := &e.Commands[i]
			sameKey := bytes.Equal(other.ownKey(), key) && (key != nil || firstAttempt(&other.Record) == first)
			if sameKey && other.Kind == abi.RecordRequest && other.Step != c.Step && !isRefused(&other.Record) {
				doubted[other.Step] = true
			}
		}
	}
	for other := range doubted {
		step = max(step, other)
	}
	return step
}

// warnOfKeylessFetch reports the unknown outcome of a fetch that an API client may retry without its
// code noticing. That retry is a new request.
func (m *Machine) warnOfKeylessFetch(c *Command) {
	if m.Run.Edition.KeepsOwnKeys() && isFetch(&c.Record) && !isRead(&c.Record) && c.ownKey() == nil {
		address, _, _ := bytes.Cut(c.Key, []byte("?")) // a query may hold a secret
		m.warn("unknown-outcome", fmt.Sprintf("step %d, a fetch of %s, may have taken effect, and a retry by the code or its API client would take effect again; "+
			"set an Idempotency-Key, or turn off the client's retries", c.Step, address))
	}
}
