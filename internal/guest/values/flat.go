package values

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// flatType describes a collection in state whose elements are scalars, or structs of scalars.
//
// The encoder has usually written its text, so the decoder expects exactly that form, as a list of
// steps that repeats for each element. It parses the text into an image and copies that to the
// guest, and the next encoding converts only the elements that differ from the image. Any other
// text goes to the general decoder, with the same result and fuel.
//
// Up to maxFlatText, this takes less time than fetching a key's memo from main memory. So all keys
// share one memo, and cold keys gain as much as hot ones (BenchmarkMix).
type flatType struct {
	steps                  []flatStep // the last one has no value
	decodeFuel, encodeFuel int        // of an element that omits no field
}

// flatStep is fixed text and then a scalar.
type flatStep struct {
	// These are for parseSimple.
	text          [flatLabelBytes]byte // prefix and label
	mask          uint32               // a bit for each of their bytes
	length, index int
	simple        int

	prefix, label          string // such as `{` and `"name":`
	typ                    *valueType
	offset                 uint64 // in an item
	omits                  bool   // a zero value
	decodeFuel, encodeFuel int
}

const flatLabelBytes = 32

// The steps that parseSimple takes.
const (
	notSimple = iota
	simpleString
	simpleInt
	simpleFloat
	simpleBool
	simpleEnd
)

// flatten returns nil if a collection with a shape is not flat, or would gain nothing.
func flatten(t *valueType) *flatType {
	flat, ok, prefix := &flatType{}, true, ""
	var at uint64
	if m := t.goMap; m != nil {
		if m.key.kind != abi.ValueString {
			prefix = `"`
		}
		ok = !m.indirect && m.key.size >= 8 && m.slotSize%8 == 0 && flat.add(t, flatStep{prefix: prefix, typ: m.key}, false)
		prefix, at = prefix+":", m.valueAt
	}
	end := flatStep{simple: simpleEnd}
	if t.elem.kind == abi.ValueStruct {
		flat.decodeFuel, flat.encodeFuel = costValue, costValue+costValue/2*len(t.elem.fields)
		prefix, end.prefix, ok = prefix+"{", "}", ok && len(t.elem.fields) > 0
		for _, f := range t.elem.fields {
			step := flatStep{prefix: prefix, label: f.label, typ: f.typ, offset: at + f.offset, omits: f.omitSize > 0, decodeFuel: costValue}
			ok = ok && f.decodeAs == f.typ.kind && f.encodeAs == f.typ.kind &&
				flat.add(t, step, f.typ.kind != abi.ValueString && f.typ.kind != abi.ValueInt)
			prefix = ","
		}
	} else {
		ok = ok && flat.add(t, flatStep{prefix: prefix, typ: t.elem, offset: at}, true)
	}
	// Steps in Go are slower than the general decoder, so they must save a sort or slow formatting.
	pays := func(s flatStep) bool { return hasVectors && s.simple != notSimple || s.encodeFuel >= costFloat }
	if !ok || t.goMap == nil && !slices.ContainsFunc(flat.steps, pays) {
		return nil
	}
	flat.append(end)
	return flat
}

// add reports false unless the step is a scalar within an item of t. charged says whether the
// general converter spends costValue on it.
func (flat *flatType) add(t *valueType, s flatStep, charged bool) bool {
	size := s.typ.size
	switch s.typ.kind {
	case abi.ValueString:
		s.simple, size = simpleString, stringSize
	case abi.ValueInt, abi.ValueUint:
		s.simple = simpleInt
	case abi.ValueFloat:
		s.simple, s.encodeFuel = simpleFloat, costFloat
	case abi.ValueBool:
		s.simple, size = simpleBool, 1
	case abi.ValueTime:
		s.encodeFuel, size = costSlowValue, timeSize
	default:
		return false
	}
	if size < 8 && s.simple != simpleBool || len(s.prefix+s.label) > flatLabelBytes {
		s.simple = notSimple
	}
	if charged {
		s.decodeFuel, s.encodeFuel = s.decodeFuel+costValue, s.encodeFuel+costValue
	}
	flat.append(s)
	return size == s.typ.size && s.offset+size <= t.shape.item.size
}

func (flat *flatType) append(s flatStep) {
	s.length = copy(s.text[:], s.prefix+s.label)
	s.mask, s.index = 1<<s.length-1, len(flat.steps)
	flat.steps = append(flat.steps, s)
	flat.decodeFuel, flat.encodeFuel = flat.decodeFuel+s.decodeFuel, flat.encodeFuel+s.encodeFuel
}
