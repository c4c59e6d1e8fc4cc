package statefun

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Expiry modes, numbered as in the protocol.
const (
	Never       = 0
	AfterWrite  = 1
	AfterInvoke = 2
)

const (
	maxStates    = 1024 // per function type
	maxNameBytes = 1024
	// maxMillis caps a time to live at 100 years, so that expiry times cannot overflow.
	maxMillis = 100 * 365 * 24 * 3600 * 1000
)

// StateSpec is a state that a function has registered.
type StateSpec struct {
	Name, Type []byte
	Expiry     int64 // Never, AfterWrite or AfterInvoke
	Millis     int64
}

// Schema lists the registered states of a function type. It is immutable.
type Schema []StateSpec

func (s Schema) find(name []byte) *StateSpec {
	for i := range s {
		if bytes.Equal(s[i].Name, name) {
			return &s[i]
		}
	}
	return nil
}

// Register returns s extended by copies of the missing states. At least one must be new, because
// the function would otherwise be called forever.
func (s Schema) Register(missing []StateSpec) (Schema, error) {
	next := slices.Clip(s)
	for _, m := range missing {
		switch {
		case len(m.Name) == 0 || max(len(m.Name), len(m.Type)) > maxNameBytes:
			return nil, fmt.Errorf("state %.255q needs a name and a type of at most %d bytes", m.Name, maxNameBytes)
		case m.Expiry < Never || m.Expiry > AfterInvoke || m.Expiry != Never && m.Millis <= 0:
			return nil, fmt.Errorf("state %q has an invalid expiration (mode %d, %d ms)", m.Name, m.Expiry, m.Millis)
		case next.find(m.Name) == nil:
			next = append(next, StateSpec{bytes.Clone(m.Name), bytes.Clone(m.Type), m.Expiry, min(m.Millis, maxMillis)})
		}
	}
	switch {
	case len(next) == len(s):
		return nil, errors.New("the function reports missing states, but names none that the request lacked")
	case len(next) > maxStates:
		return nil, fmt.Errorf("the function registers more than %d states", maxStates)
	}
	return next, nil
}

// Value is one named value of an address.
type Value struct {
	Name, Type, Bytes []byte
	Expires           int64 // Unix milliseconds; 0 is never
}

// Values is the state of an address. It is stored as a sequence of name, type and bytes, each with
// a uvarint length, followed by the uvarint expiry time.
type Values []Value

// ErrState reports stored state that cannot be decoded.
var ErrState = errors.New("the stored state is corrupt")

// Decode replaces v with the stored values that have not expired at now.
func (v *Values) Decode(b []byte, now int64) error {
	*v = (*v)[:0]
	for len(b) > 0 {
		var parts [3][]byte
		for i := range parts {
			var n int
			if parts[i], n = protowire.ConsumeBytes(b); n < 0 {
				return ErrState
			}
			b = b[n:]
		}
		expires, n := binary.Uvarint(b)
		if n <= 0 {
			return ErrState
		}
		if b = b[n:]; expires == 0 || int64(expires) > now {
			*v = append(*v, Value{parts[0], parts[1], parts[2], int64(expires)})
		}
	}
	return nil
}

// Append appends the stored form of v.
func (v Values) Append(b []byte) []byte {
	for i := range v {
		b = protowire.AppendBytes(protowire.AppendBytes(b, v[i].Name), v[i].Type)
		b = binary.AppendUvarint(protowire.AppendBytes(b, v[i].Bytes), uint64(v[i].Expires))
	}
	return b
}

// Expires returns when the last value expires, or 0 if one never does.
func (v Values) Expires() (last int64) {
	for i := range v {
		if v[i].Expires == 0 {
			return 0
		}
		last = max(last, v[i].Expires)
	}
	return last
}

// Index returns the position of a value, or -1.
func (v Values) Index(name []byte) int {
	return slices.IndexFunc(v, func(value Value) bool { return bytes.Equal(value.Name, name) })
}

// AddTo adds every registered state to a request.
func (v Values) AddTo(r *Request, schema Schema) error {
	for _, spec := range schema {
		value := TypedValue{Type: spec.Type}
		if i := v.Index(spec.Name); i >= 0 {
			if !bytes.Equal(v[i].Type, spec.Type) {
				return fmt.Errorf("state %q is stored as %q, but the function declares %q; restore the type or use a new name", spec.Name, v[i].Type, spec.Type)
			}
			value.Present, value.Bytes = true, v[i].Bytes
		}
		r.State(spec.Name, value)
	}
	return nil
}

// Apply records a successful call at now. Values that are not in the schema stay as they are.
func (v *Values) Apply(schema Schema, mutations []Mutation, now int64) error {
	for i := range *v {
		if spec := schema.find((*v)[i].Name); spec != nil && spec.Expiry != AfterWrite {
			(*v)[i].Expires = spec.Expires(now)
		}
	}
	for _, m := range mutations {
		spec := schema.find(m.Name)
		switch {
		case spec == nil:
			return fmt.Errorf("the response changes state %.255q, which the function has not registered", m.Name)
		case m.Value.Present && !bytes.Equal(m.Value.Type, spec.Type):
			return fmt.Errorf("the response sets state %q to type %.255q, but it is registered as %q", m.Name, m.Value.Type, spec.Type)
		}
		if i := v.Index(m.Name); i >= 0 {
			*v = slices.Delete(*v, i, i+1)
		}
		if m.Value.Present {
			*v = append(*v, Value{spec.Name, spec.Type, m.Value.Bytes, spec.Expires(now)})
		}
	}
	return nil
}

// Expires returns the expiry time of a value that is written at now, or 0.
func (s *StateSpec) Expires(now int64) int64 {
	if s.Expiry == Never {
		return 0
	}
	return now + s.Millis
}
