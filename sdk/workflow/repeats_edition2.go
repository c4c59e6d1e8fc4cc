package workflow

import (
	"fmt"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

// firstAttempt returns the step of the failed fetch that c repeats, or else the step of c.
func firstAttempt(c *abi.Record) uint32 {
	if text := abi.PseudoHeader(c.Ext, abi.HeaderRepeats); text != nil && isFetch(c) {
		if step, err := strconv.ParseUint(string(text), 10, 32); err == nil && step > 0 {
			return min(uint32(step), c.Step)
		}
	}
	return c.Step
}

// warnOfGuessedKey reports a new fetch that is sent with a key that its code did not ask for.
func (m *Machine) warnOfGuessedKey(c *Command) {
	switch first := firstAttempt(&c.Record); {
	case isRead(&c.Record):
	case c.keyReplaced:
		m.warn("guessed-key", fmt.Sprintf("after a repair, step %d is sent with the Idempotency-Key %q instead of the one that it set, "+
			"which seemed to be generated; edition 3 sends every key as written", c.Step, c.ownKey()))
	case first != c.Step && c.ownKey() == nil:
		m.warn("guessed-key", fmt.Sprintf("step %d equals the failed fetch of step %d, so it counts as a retry and has the same Idempotency-Key; "+
			"set that header to say whether it is a retry or a new request", c.Step, first))
	}
}
