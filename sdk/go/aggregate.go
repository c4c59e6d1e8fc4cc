package weir

import (
	"encoding/binary"
	"time"
)

// Aggregate is a named number of a key that the platform makes out of those that it is given. A function has as many as it likes: only those travel that
// a call touches. All else is as with a Number.
type Aggregate struct {
	slot int // as in Value
}

// Sum declares a state that has the sum of what it was given; above the largest int64 it goes on from the least.
func Sum(name string) Aggregate { return aggregate(name, "sum[int64]") }

// Min declares a state that has the least of what it was given.
func Min(name string) Aggregate { return aggregate(name, "min[int64]") }

// Max declares a state that has the greatest of what it was given.
func Max(name string) Aggregate { return aggregate(name, "max[int64]") }

func aggregate(name, kind string) Aggregate {
	a := Aggregate{declare(name, kind, false)}
	registered.states[a.position()].mapped = true
	registered.flush = (*Call).flush
	return a
}

// Add gives the state another number when the invocation succeeds. It reads nothing.
func (a Aggregate) Add(c *Call, n int64) {
	c.set(c.mapped(a.slot), nil, c.numberValue(n), true)
}

// Get is the number as this invocation sees it, with what it has added; 0 when nothing was.
func (a Aggregate) Get(c *Call) int64 {
	b, _ := c.entry(c.mapped(a.slot), nil)
	if len(b) != 8 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(b))
}

// Exists says whether the state was given a number.
func (a Aggregate) Exists(c *Call) bool {
	_, ok := c.entry(c.mapped(a.slot), nil)
	return ok
}

// Delete makes the state begin anew when the invocation succeeds.
func (a Aggregate) Delete(c *Call) { c.deleteEntry(c.mapped(a.slot), nil) }

// TTL is that of a Number: the time begins anew with each Add.
func (a Aggregate) TTL(d time.Duration) Aggregate {
	expire(a.slot, "write", d)
	return a
}

// IdleTTL is that of a Number.
func (a Aggregate) IdleTTL(d time.Duration) Aggregate {
	expire(a.slot, "use", d)
	return a
}

// Name is the name under which the state was declared.
func (a Aggregate) Name() string { return registered.states[a.position()].name }

// Parse reads the number out of bytes, as package weirtest finds them.
func (a Aggregate) Parse(b []byte) (int64, error) { return intCodec{}.Parse(b) }

// Append appends the number in bytes, as package weirtest stores them.
func (a Aggregate) Append(b []byte, n int64) ([]byte, error) { return intCodec{}.Append(b, n) }

func (a Aggregate) position() int { return a.slot - 1 }
