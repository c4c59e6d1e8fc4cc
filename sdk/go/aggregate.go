package weir

import (
	"encoding/binary"
	"time"
)

// Aggregate is a per-key int64 state that the host updates: a [Sum], [Min] or [Max]. Unlike a
// [Number], it is loaded only on access, so unused aggregates add no cost to an invocation.
type Aggregate struct {
	slot int // as in Value
}

// Sum declares a state that holds the sum of the added numbers. It wraps around on overflow.
func Sum(name string) Aggregate { return aggregate(name, "sum[int64]") }

// Min declares a state that holds the smallest added number.
func Min(name string) Aggregate { return aggregate(name, "min[int64]") }

// Max declares a state that holds the largest added number.
func Max(name string) Aggregate { return aggregate(name, "max[int64]") }

func aggregate(name, kind string) Aggregate {
	a := Aggregate{declare(name, kind, false)}
	registered.states[a.position()].mapped = true
	registered.flush = (*Call).flush
	return a
}

// Add combines n with the aggregate if the invocation succeeds. It does not load the current value.
func (a Aggregate) Add(c *Call, n int64) {
	c.set(c.mapped(a.slot), nil, c.numberValue(n), true)
}

// Get returns the aggregate, including this invocation's additions, or 0 if it is absent.
func (a Aggregate) Get(c *Call) int64 {
	b, _ := c.entry(c.mapped(a.slot), nil)
	if len(b) != 8 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(b))
}

// Exists reports whether the aggregate has a value.
func (a Aggregate) Exists(c *Call) bool {
	_, ok := c.entry(c.mapped(a.slot), nil)
	return ok
}

// Delete resets the aggregate if the invocation succeeds.
func (a Aggregate) Delete(c *Call) { c.deleteEntry(c.mapped(a.slot), nil) }

// TTL makes the aggregate expire d after the last Add. See [Number.TTL].
func (a Aggregate) TTL(d time.Duration) Aggregate {
	expire(a.slot, "write", d)
	return a
}

// IdleTTL makes the state expire after its key has been idle for d. See [Number.IdleTTL].
func (a Aggregate) IdleTTL(d time.Duration) Aggregate {
	expire(a.slot, "use", d)
	return a
}

// Name returns the state's declared name.
func (a Aggregate) Name() string { return registered.states[a.position()].name }

// Parse decodes a stored value. Package weirtest uses it.
func (a Aggregate) Parse(b []byte) (int64, error) { return intCodec{}.Parse(b) }

// Append appends the stored form of a value to b. Package weirtest uses it.
func (a Aggregate) Append(b []byte, n int64) ([]byte, error) { return intCodec{}.Append(b, n) }

func (a Aggregate) position() int { return a.slot - 1 }
