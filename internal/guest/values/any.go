package values

import "github.com/weir-run/weir/sdk/abi"

// anyTypes are the types of an interface's data word, for each kind of JSON value. All but object
// are pointers to the dynamic type.
type anyTypes struct{ boolean, number, text, list, object *valueType }

func (d *decoder) any(types *anyTypes, at uint64, i int) int {
	box := types.number
	switch d.src.at(i) {
	case '{':
		d.store(at, 8, types.object.address)
		return d.value(types.object, at+8, i)
	case '[':
		box = types.list
	case '"':
		box = types.text
	case 't', 'f':
		box = types.boolean
	default:
		if end := d.longNumber(types.text, at, i); end >= 0 {
			return end
		}
	}
	data := d.allocate(box.pool, box.elem.size)
	header := d.target(at, 16)
	putWordAt(header, 0, box.elem.address)
	putWordAt(header, 8, data)
	return d.value(box.elem, data, i)
}

// any writes an interface that is not nil.
func (e *encoder) any(t *valueType, at uint64) {
	address, types := e.word(at), t.dynamic
	for _, own := range [...]*valueType{types.text.elem, types.number.elem, types.boolean.elem, types.object, types.list.elem} {
		if own.address == address {
			e.unbox(own, at)
			return
		}
	}
	// The guest encodes the first value of any other type, and so registers a layout for it. Patches
	// cannot name the types of that layout, so the guest also gets the values that need one.
	if other := e.byGoType[address]; other != nil && e.failure == 0 {
		start, foreign := e.n, e.foreign
		e.foreign = true
		e.markIfUnchecked(other)
		e.unbox(other, at)
		if e.foreign = foreign; e.failure != abi.ValueDeclined {
			return
		}
		e.spend(costByte * (e.n - start))
		e.n, e.failure = start, 0
	}
	e.leave(t, at, false, 0)
}

func (e *encoder) unbox(t *valueType, at uint64) {
	if at += 8; t.flags&abi.TypePointerShaped == 0 {
		at = e.word(at)
	}
	e.value(t, at, false)
}
