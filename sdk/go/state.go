package weir

import (
	"strings"
	"unsafe"

	"github.com/weir-run/weir/sdk/go/internal/hostjson"
)

// Value is a named state that holds one T per key. Declare it once as a package variable, and call
// its methods in a handler with that handler's [Call]. A handler can access only its own key's
// state; to reach another key, send it a message.
type Value[T any] struct {
	slot   int // index in Call.slots, from 1: that of a Value which was never declared is 0
	name   string
	codec  Codec[T]
	direct hostjson.Direct  // tried before codec
	copier *hostjson.Copier // nil unless the state can stay decoded
	views  bool             // the codec parses values in place
}

// Number is an int64 state. It works like a Value[int64], but Get and Set can be inlined.
type Number struct {
	slot int // as in Value
}

// Codec encodes and decodes the values of a state declared with [State].
type Codec[T any] interface {
	// Name returns the state's type name. A deployment that changes it without a migration is
	// rejected.
	Name() string
	// Append appends the encoding of v to b. An error fails the invocation.
	Append(b []byte, v T) ([]byte, error)
	// Parse decodes the output of Append. It may modify b and use it until the handler returns.
	Parse(b []byte) (T, error)
}

// Int64 declares an int64 state. An absent value reads as 0.
func Int64(name string) Number { return Number{declare(name, intCodec{}.Name(), true)} }

// String declares a string state. Each Get allocates; use [Bytes] to avoid that.
func String(name string) *Value[string] { return State[string](name, stringCodec{}) }

// Bytes declares a []byte state. Get returns a copy that is valid until the handler returns. The
// handler may modify it, but must call Set to store the change.
func Bytes(name string) *Value[[]byte] { return State[[]byte](name, bytesCodec{}) }

// JSON declares a state that stores a T as JSON.
func JSON[T any](name string) *Value[T] {
	host := hostCodec[T]().ForState()
	v := State[T](name, &jsonCodec[T]{host})
	v.direct, v.copier = host.Direct(), hostjson.CopierFor[T]()
	return v
}

// State declares a state with a custom codec. The codec's name must not contain "[", which is
// reserved for collections and aggregates.
func State[T any](name string, codec Codec[T]) *Value[T] {
	if strings.Contains(codec.Name(), "[") {
		panic("weir: state " + quoted(name) + " has a codec with [ in its name")
	}
	v := &Value[T]{slot: declare(name, codec.Name(), false), name: name, codec: codec, views: !copies(codec)}
	checkWith(v.slot, codec)
	return v
}

// declare returns the index of the state's slot.
func declare(name, codec string, number bool) int {
	if name == "" {
		panic("weir: a state needs a name")
	}
	registered.states = append(registered.states, declared{name: name, codec: codec, number: number})
	return len(registered.states)
}

// Get returns the number, including this invocation's changes, or 0 if it is absent.
func (v Number) Get(c *Call) int64 {
	s := &c.slots[v.slot]
	if !s.usable {
		panic(s)
	}
	return s.N
}

// Set stores n if the invocation succeeds.
func (v Number) Set(c *Call, n int64) {
	s := &c.slots[v.slot]
	if !s.usable {
		panic(s)
	}
	if turn := c.pass.Turn(); s.Turn != turn {
		s.before, s.Turn = before{s.N, s.Turn, s.Present}, turn
	}
	s.N, s.Present = n, true
}

// Delete removes the value if the invocation succeeds.
func (v Number) Delete(c *Call) { c.remove(v.slot) }

// Exists reports whether the state has a value, including this invocation's changes.
func (v Number) Exists(c *Call) bool { return c.slot(v.slot).Present }

// Name returns the state's declared name.
func (v Number) Name() string {
	if v.slot == 0 {
		return ""
	}
	return registered.states[v.position()].name
}

// Parse decodes a stored value. Package weirtest uses it.
func (v Number) Parse(b []byte) (int64, error) { return intCodec{}.Parse(b) }

// Append appends the stored form of a value to b. Package weirtest uses it.
func (v Number) Append(b []byte, n int64) ([]byte, error) { return intCodec{}.Append(b, n) }

func (v Number) position() int { return v.slot - 1 }

// Get returns the value, including this invocation's changes, or the zero value if it is absent.
func (v *Value[T]) Get(c *Call) (x T) {
	s := c.slot(v.slot)
	if s.copy != 0 {
		return s.keeper.(*decoded[T]).get(s)
	}
	if !s.Present {
		return x
	}
	if !v.direct.Decode(s.value, unsafe.Pointer(&x)) || hostjson.Marked() {
		x = v.decode(c, s)
	}
	if v.copier != nil && c.mayKeep(s) {
		return v.decodedIn(c, s).load(c, s, x)
	}
	return x
}

func (v *Value[T]) decode(c *Call, s *slot) T {
	x, err := v.codec.Parse(c.bytes(s, v.views))
	if err != nil {
		panic("state " + quoted(v.name) + ": " + err.Error())
	}
	return x
}

// Set stores x if the invocation succeeds.
func (v *Value[T]) Set(c *Call, x T) {
	s := c.slot(v.slot)
	if v.copier != nil && c.mayKeep(s) && v.decodedIn(c, s).set(c, s, x) {
		return
	}
	if s.Turn == c.pass.Turn() { // neither way over the value that is there: the codec may fail, and the handler go on
		s.swap(v.encode(s.spare, x))
	} else {
		b := s.buffers[1-s.current]
		if n := v.direct.Encode(b, unsafe.Pointer(&x)); n >= 0 && !hostjson.Marked() {
			b = b[:n]
		} else {
			b = v.encode(b, x)
		}
		c.touch(s)
		s.buffers[s.current] = b
	}
	s.value, s.Present, s.form = s.buffers[s.current], true, form{}
}

// encode writes x over a buffer.
func (v *Value[T]) encode(b []byte, x T) []byte {
	b, err := v.codec.Append(b[:0], x)
	if err != nil {
		panic("state " + quoted(v.name) + ": " + err.Error())
	}
	return b
}

// Delete removes the value if the invocation succeeds.
func (v *Value[T]) Delete(c *Call) { c.remove(v.slot) }

// Exists reports whether the state has a value, including this invocation's changes.
func (v *Value[T]) Exists(c *Call) bool { return c.slot(v.slot).Present }

// Name returns the state's declared name.
func (v *Value[T]) Name() string { return registered.states[v.position()].name }

// Parse decodes a stored value. Package weirtest uses it.
func (v *Value[T]) Parse(b []byte) (T, error) { return v.codec.Parse(b) }

// Append appends the stored form of a value to b. Package weirtest uses it.
func (v *Value[T]) Append(b []byte, x T) ([]byte, error) { return v.codec.Append(b, x) }

func (v *Value[T]) position() int { return v.slot - 1 }
