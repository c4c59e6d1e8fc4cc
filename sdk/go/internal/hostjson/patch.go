//go:build !tinygo

package hostjson

import (
	"encoding/json"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

// maxPatchDepth stops at a cycle through patches, which encoding/json then reports.
const maxPatchDepth = 16

// patch is a part of a value that the host leaves to the guest.
type patch struct {
	// The low bit of flags marks an addressable value. For abi.ValueSplice, the guest replaces node
	// with the length of the part, and that bit with its form.
	node, flags uint32
	at          unsafe.Pointer
	// In decoding: the text and its length, or the keys and values of a map and their number.
	// In encoding, only n is set: the place of the part in the text.
	entries
}

type entries struct {
	data, values unsafe.Pointer
	n            int
}

// lastPatches returns the patches of the last call to the host.
func (c *Codec) lastPatches() []patch {
	p, base := &c.pools[abi.PoolPatches], c.chunks[abi.PoolPatches].base
	return unsafe.Slice((*patch)(unsafe.Add(base, p.next-p.need-uint64(uintptr(base)))), p.need/abi.PatchSize)
}

// release clears patches, which would keep their value alive. It reuses their memory unless a
// marshaler has used the Codec in the meantime.
func (c *Codec) release(patches []patch) {
	clear(patches)
	p, first := &c.pools[abi.PoolPatches], uint64(uintptr(unsafe.Pointer(&patches[0])))
	if p.next == first+uint64(len(patches))*abi.PatchSize && first >= uint64(uintptr(c.chunks[abi.PoolPatches].base)) {
		p.next, p.end = first, first
	}
}

// completeValue applies the patches of a decoded value. Inner values come before outer ones.
func (c *Codec) completeValue() (ok bool) {
	patches := c.lastPatches()
	defer c.release(patches)
	for i := range patches {
		p := &patches[i]
		n, text := &c.nodes[p.node], unsafe.Slice((*byte)(p.data), p.n)
		switch {
		case n.methods.unmarshals():
			if ok = n.methods.unmarshal(p.at, text) == nil; ok && n.kind == abi.ValueTime {
				shareZone((*time.Time)(p.at), c.utc)
			}
		case n.kind == abi.ValueMap:
			ok = buildMap(n, p)
		default:
			ok = json.Unmarshal(text, reflect.NewAt(n.typ, p.at).Interface()) == nil
		}
		if !ok {
			return false
		}
	}
	return true
}

// completeText extends b by the length bytes after it, with their patches inserted.
func (c *Codec) completeText(b []byte, length, depth int) (_ []byte, ok bool) {
	patches, start := c.lastPatches(), len(b)
	defer c.release(patches)
	if depth >= maxPatchDepth {
		return nil, false
	}
	b = b[:start+length]
	uncertain := -1
	if ownMarshals > 0 && len(patches) > 1 {
		uncertain = c.lastUncertain(patches)
	}
	for i := range patches {
		p, before := &patches[i], len(b)
		var form uint32
		if i < uncertain {
			b, form, ok = c.appendUnsettled(b, p, depth+1)
		} else {
			b, form, ok = c.appendPart(b, p, depth+1)
		}
		if !ok {
			return nil, false
		}
		p.node, p.flags = uint32(len(b)-before), p.flags&^1|form
	}
	parts := struct {
		patches              *patch
		count, length, total int
	}{&patches[0], len(patches), length, len(b) - start}
	for {
		switch n := int(hostEncode(c.layout, abi.ValueSplice, unsafe.Pointer(&parts), unsafe.SliceData(b[start:]), int32(cap(b)-start))); {
		case n >= 0:
			return b[:start+n], true
		case n != abi.ValueFull:
			return nil, false
		}
		b = slices.Grow(b, max(cap(b), minChunk))
	}
}

// appendPart appends what a patch stands for, in one of the forms of abi.ValueSplice.
func (c *Codec) appendPart(b []byte, p *patch, depth int) (_ []byte, form uint32, ok bool) {
	n, addressable, optional := &c.nodes[p.node], p.flags&1 != 0, p.flags>>abi.PatchLabelShift != 0
	if ownMarshals > 0 && (!n.inert() || n.premature()) {
		return nil, 0, false
	}
	if optional && isZero(reflect.NewAt(n.typ, p.at)) {
		return b, abi.PartOmitted, true
	}
	if part, form, err := n.methods.marshal(p.at, addressable); form != abi.PartVerbatim {
		return append(b, part...), form, err == nil
	}
	if n.kind == abi.ValueMap && !optional {
		if list := c.listMap(n, p.at); list != nil {
			b, ok = c.encode(b, int32(p.node)+1, unsafe.Pointer(list), depth)
		}
		return b, abi.PartVerbatim, ok
	}
	v := reflect.NewAt(n.typ, p.at)
	dynamic := n.kind == abi.ValueAny || n.typ.Kind() == reflect.Interface && !marshals(n.typ)
	if dynamic || !addressable && n.typ.Kind() != reflect.Interface {
		v = v.Elem()
	}
	value := v.Interface()
	if value != nil && (dynamic || n.kind != abi.ValueOpaque) && codecOf(reflect.TypeOf(value)).codec != nil {
		b, ok = appendValue(b, value, depth)
		return b, abi.PartVerbatim, ok
	}
	if ownMarshals > 0 && value != nil && (unsettled > 0 || !selfContained(reflect.TypeOf(value))) {
		return nil, 0, false
	}
	mark()
	part, err := json.Marshal(value)
	return append(b, part...), abi.PartVerbatim, err == nil
}

// isZero applies the option omitzero to the target of a pointer.
func isZero(pointer reflect.Value) bool {
	if pointer.Elem().Kind() == reflect.Pointer {
		pointer = pointer.Elem()
	}
	if z, ok := pointer.Interface().(zeroer); ok {
		return z.IsZero()
	}
	return pointer.Elem().IsZero()
}
