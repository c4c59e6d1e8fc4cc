package values

import (
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// Limits of the collections that are memoized.
const (
	maxItemSize   = 2048
	maxShapePools = 32
	maxShapeSteps = 8192 // for all shapes of a layout
)

// shape says where the decoded elements of a collection have pointers, so that they can be moved.
type shape struct {
	item  pointerMap // an element of a slice, or a slot of a map
	pools []poolShape
}

// pointerMap describes an array by the size of its elements and the offsets of their pointers.
type pointerMap struct {
	size    uint64
	offsets []uint64
}

type poolShape struct {
	pool *pool
	pointerMap
}

// shaper derives a shape from types.
type shaper struct {
	layout *layout
	pools  []poolShape
	steps  int
	failed bool
}

// findShapes gives a shape to each collection that the host converts without the guest. It returns
// the number of steps taken.
func (l *layout) findShapes() (steps int) {
	for i := range l.types {
		t, s := &l.types[i], shaper{layout: l, steps: steps}
		var item pointerMap
		switch t.decodeAs {
		case abi.ValueSlice:
			item = pointerMap{t.elem.size, s.pointers(nil, t.elem, 0)}
		case abi.ValueGoMap:
			item = pointerMap{t.goMap.slotSize, s.slot(nil, t, 0)}
		default:
			continue
		}
		if steps = s.steps; !s.failed && item.valid() {
			t.shape, l.recent.possible = &shape{item, s.pools}, true
			t.flat = flatten(t)
			l.recent.flat = l.recent.flat || t.flat != nil
		}
	}
	return steps
}

// valid also removes repeated offsets, which fields behind one embedded pointer cause.
func (m *pointerMap) valid() bool {
	slices.Sort(m.offsets)
	m.offsets = slices.Compact(m.offsets)
	return m.size > 0 && m.size <= maxItemSize && (len(m.offsets) == 0 || m.offsets[len(m.offsets)-1]+8 <= m.size)
}

// pointers appends the offsets of the pointers in a value, and adds the pools of their targets.
func (s *shaper) pointers(offsets []uint64, t *valueType, at uint64) []uint64 {
	if s.steps++; s.failed || s.steps > maxShapeSteps || t.decodeAs != t.kind || t.encodeAs != t.kind {
		s.failed = true
		return nil
	}
	switch t.kind {
	case abi.ValueOpaque, abi.ValueMap:
		s.failed = true
	case abi.ValueString, abi.ValueBytes, abi.ValueRaw, abi.ValueNumber:
		s.addFixed(&s.layout.pools[abi.PoolBytes], 1)
		return append(offsets, at)
	case abi.ValuePointer, abi.ValueSlice:
		s.addElements(t)
		return append(offsets, at)
	case abi.ValueGoMap:
		s.addMap(t)
		return append(offsets, at)
	case abi.ValueAny:
		for _, word := range []*valueType{t.dynamic.boolean, t.dynamic.number, t.dynamic.text, t.dynamic.list, t.dynamic.object} {
			s.pointers(nil, word, 0)
		}
		return append(offsets, at+8)
	case abi.ValueArray:
		for i := uint64(0); i < t.count && !s.failed; i++ {
			offsets = s.pointers(offsets, t.elem, at+i*t.elem.size)
		}
	case abi.ValueStruct:
		for i := 0; i < len(t.fields) && !s.failed; i++ {
			if f := &t.fields[i]; f.flags&abi.FieldAskZero != 0 {
				s.failed = true
			} else if f.via != nil {
				offsets = s.pointers(offsets, f.via[0].typ, at+f.via[0].offset)
			} else {
				offsets = s.pointers(offsets, f.typ, at+f.offset)
			}
		}
	}
	return offsets
}

func (s *shaper) slot(offsets []uint64, t *valueType, at uint64) []uint64 {
	if offsets = s.pointers(offsets, t.goMap.key, at); t.goMap.indirect {
		s.addElements(t)
		return append(offsets, at+t.goMap.valueAt)
	}
	return s.pointers(offsets, t.elem, at+t.goMap.valueAt)
}

func (s *shaper) addMap(t *valueType) {
	m := t.goMap
	s.addFixed(m.headers, mapHeaderSize, 16)
	s.addFixed(m.directories, 8, 0)
	s.addFixed(m.tables, tableSize, 16)
	s.add(t.keys, m.groupSize, func() (offsets []uint64) {
		for i := range uint64(groupSlots) {
			offsets = s.slot(offsets, t, m.slot(i))
		}
		return offsets
	})
}

func (s *shaper) addElements(t *valueType) {
	s.add(t.pool, t.elem.size, func() []uint64 { return s.pointers(nil, t.elem, 0) })
}

func (s *shaper) addFixed(p *pool, size uint64, offsets ...uint64) {
	s.add(p, size, func() []uint64 { return offsets })
}

func (s *shaper) add(p *pool, size uint64, offsets func() []uint64) {
	if slices.ContainsFunc(s.pools, func(other poolShape) bool { return other.pool == p }) {
		return
	}
	i := len(s.pools)
	s.pools, s.failed = append(s.pools, poolShape{pool: p}), s.failed || i == maxShapePools
	m := pointerMap{size, offsets()}
	s.failed = s.failed || !m.valid()
	s.pools[i].pointerMap = m
}

// move records that size bytes of guest memory were copied to another address.
type move struct{ from, size, to uint64 }

// relocate updates the pointers in an array whose targets have moved.
func (m *pointerMap) relocate(array []byte, moves []move) {
	for _, offset := range m.offsets {
		var last move // pointers at one offset usually lead to one pool
		for i, step := int(offset), int(m.size); i+8 <= len(array); i += step {
			p := wordAt(array, i)
			for j := 0; p-last.from >= last.size && p != 0 && j < len(moves); j++ {
				last = moves[j]
			}
			if p-last.from < last.size {
				putWordAt(array, i, p-last.from+last.to)
			}
		}
	}
}
