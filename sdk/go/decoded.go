package weir

import (
	"unsafe"

	"github.com/weir-run/weir/sdk/go/internal/hostjson"
)

// decoded keeps a JSON state as a Go value while the messages of one key in a batch run, so that it is
// decoded once and encoded once (BenchmarkMix). Set takes a copy and Get returns one, and a value that
// JSON would refuse or change is encoded at once. So a program cannot tell how its messages are batched.
type decoded[T any] struct {
	state  *Value[T]
	copier hostjson.Copier
	// copies has the current value and the previous one, which a failed invocation returns to. The
	// first element stays zero.
	copies  [3]T
	scratch T // spares the caller's variable a move to the heap
}

// keeper is the decoded of a slot, whatever its type.
type keeper interface {
	encode(s *slot)
	drop()
}

// form says where the value of a slot is.
type form struct {
	copy  uint8 // index in decoded.copies; 0 if the value is only encoded
	stale bool  // slot.value is outdated
}

// mayKeep reports whether to keep a state decoded: another message of the key follows, and the
// invocation has not changed the state, so that one of the copies is free.
func (c *Call) mayKeep(s *slot) bool {
	_, message := c.pass.Place()
	return message+1 < c.pass.Messages() && s.Turn != c.pass.Turn() && s.refusedIn != c.pass.First() && c.serving
}

// decodedIn returns the state's decoded, which belongs to the slot because tests run Guests in parallel.
func (v *Value[T]) decodedIn(c *Call, s *slot) *decoded[T] {
	if s.keeper == nil {
		s.keeper = &decoded[T]{state: v, copier: v.copier.Clone()}
	}
	if !s.keeping {
		s.keeping, c.keeping = true, append(c.keeping, s)
	}
	return s.keeper.(*decoded[T])
}

// load keeps x, which was just decoded, if that is exact. It returns the value for the program.
func (d *decoded[T]) load(c *Call, s *slot, x T) T {
	d.copies[1] = x
	if len(s.value) > hostjson.MaxCopyBytes || !d.copier.Exact(unsafe.Pointer(&d.copies[1])) {
		d.copies[1], s.refusedIn = d.copies[0], c.pass.First()
		return x
	}
	s.copy = 1
	return d.get(s)
}

func (d *decoded[T]) get(s *slot) (x T) {
	if !d.copier.HasSlices() {
		return d.copies[s.copy]
	}
	d.scratch = d.copies[s.copy]
	d.copier.Detach(unsafe.Pointer(&d.scratch))
	return d.scratch
}

// set reports whether it has kept x. If not, the state is unchanged.
func (d *decoded[T]) set(c *Call, s *slot, x T) bool {
	free := 1 + s.copy%2
	d.scratch = x
	if !d.copier.Take(unsafe.Pointer(&d.scratch), unsafe.Pointer(&d.copies[s.copy]), unsafe.Pointer(&d.copies[free])) {
		s.refusedIn = c.pass.First()
		return false
	}
	d.copies[free] = d.scratch
	c.touch(s)
	s.form, s.Present = form{copy: free, stale: true}, true
	return true
}

// encode brings the slot's bytes up to date. It cannot fail, because Take has checked the value.
func (d *decoded[T]) encode(s *slot) {
	s.swap(d.state.encode(s.spare, d.copies[s.copy]))
	s.value, s.stale = s.buffers[s.current], false
}

// drop releases the copies, which keep the decoder's blocks of memory alive.
func (d *decoded[T]) drop() {
	d.copier.Release()
	*d = decoded[T]{state: d.state, copier: d.copier}
}

// dropDecoded ends a batch.
func (c *Call) dropDecoded() {
	for _, s := range c.keeping {
		s.keeper.drop()
		s.keeping, s.form = false, form{}
	}
	c.keeping = c.keeping[:0]
}
