package values

import (
	"bytes"
	"math/bits"

	"github.com/weir-run/weir/sdk/abi"
)

// mapType describes a map of Go 1.26 or 1.27, which the host builds and reads in place.
//
// A group is 8 control bytes and 8 slots, each with a key and a value. The control byte of a used
// slot is the low 7 bits of its key's hash. A small map has one group. A larger one has a
// directory, in which the high bits of a hash select a table of groups.
//
//	header  u64 length, u64 seed, u64 group or directory, u64 directory length, u8 depth, u8 shift
//	table   u16 length, u16 slots, u16 free, u8 depth, u64 first directory index, u64 groups, u64 mask
//
// The guest uses this kind only after it has checked that its runtime agrees.
type mapType struct {
	key                          *valueType
	slotSize, valueAt, groupSize uint64
	indirect                     bool // a slot holds the address of its value
	headers, directories, tables *pool
}

const (
	mapHeaderSize  = 48
	tableSize      = 32
	groupSlots     = 8
	groupLoad      = 7 // entries per group in a full table
	maxTableGroups = 128
	maxSlotValue   = 128 // bytes
	// splitLoad is the highest mean length of several tables, 10 standard deviations below full.
	splitLoad = 640
	// freeProbes is more than an insertion needs unless hashes were made to collide.
	freeProbes = 48
)

func (l *layout) parseMap(t *valueType, d *description) *mapType {
	m := &mapType{key: l.readType(d), slotSize: d.below(stringSize + maxSlotValue + 1), valueAt: d.number(),
		headers: l.readPool(d), directories: l.readPool(d), tables: l.readPool(d), indirect: t.elem.size > maxSlotValue}
	m.groupSize = groupSlots + groupSlots*m.slotSize
	require(m.key.kind == abi.ValueString && m.key.size == stringSize || m.key.kind == abi.ValueInt || m.key.kind == abi.ValueUint)
	require(m.key.size <= m.valueAt && m.valueAt <= m.slotSize && l.runtime != 0)
	return m
}

// slot returns the offset of a slot in consecutive groups.
func (m *mapType) slot(number uint64) uint64 {
	return number/groupSlots*m.groupSize + groupSlots + number%groupSlots*m.slotSize
}

// hasher computes the hashes of Go's runtime for WebAssembly. Its state is two 32-bit halves, and
// each round multiplies them.
type hasher struct{ seed, lengthKey, roundKey uint64 }

func (h *hasher) round(state uint64) uint64 {
	state ^= h.roundKey
	return state >> 32 * uint64(uint32(state))
}

func (h *hasher) sum(key []byte) uint64 {
	state := h.round(uint64(uint32(h.seed)) | (uint64(len(key))^h.lengthKey)<<32)
	for ; len(key) > 8; key = key[8:] {
		state = h.round(state ^ le.Uint64(key))
	}
	if n := len(key); n >= 4 {
		state = h.round(h.round(state ^ uint64(le.Uint32(key)) ^ uint64(le.Uint32(key[n-4:]))<<32))
	} else if n > 0 {
		state = h.round(h.round(state ^ uint64(key[0])<<32 ^ uint64(key[n/2])<<40 ^ uint64(key[n-1])<<48))
	}
	return uint64(uint32(state ^ state>>32))
}

// mapBuilder fills a new map. The groups of all its tables are consecutive.
type mapBuilder struct {
	*mapType
	hasher
	header, groups, tables []byte // in guest memory; a small map has no tables
	groupsAt               uint64
	mask, shift            uint64 // select a group and a table
}

// newMap allocates a map for n entries, and stores its address.
func (d *decoder) newMap(b *mapBuilder, t *valueType, at, n uint64) {
	m := t.goMap
	var tables, depth uint64
	groups := min(n, 1)
	if n >= groupLoad*maxTableGroups {
		depth = uint64(bits.Len64((n - 1) / splitLoad))
		tables, groups = 1<<depth, maxTableGroups
	} else if n > groupSlots {
		tables, groups = 1, 1<<bits.Len64(n/groupLoad)
	}
	d.spend(costValue * int(1+n))
	size := groups << depth * m.groupSize
	header, directory, table := d.allocate(m.headers, mapHeaderSize), d.allocate(m.directories, 8*tables), d.allocate(m.tables, tableSize*tables)
	if b.mapType, b.groupsAt = m, d.allocate(t.keys, size); d.short {
		return
	}
	block := d.bytes(d.layout.runtime, abi.RuntimeLocal)
	key := block[abi.RuntimeHashKey:]
	b.hasher = hasher{le.Uint64(block[abi.RuntimeSeed:]), le.Uint64(key), uint64(le.Uint32(key[8:])) | le.Uint64(key[16:])<<32}
	b.header, b.groups, b.tables = d.bytes(header, mapHeaderSize), d.bytes(b.groupsAt, size), d.bytes(table, tableSize*tables)
	if b.mask, b.shift = groups-1, 32-depth; d.NativeHash != nil {
		b.shift += 32
	}
	for g := uint64(0); g < size; g += m.groupSize {
		le.PutUint64(b.groups[g:], highs)
	}
	d.store(at, 8, header)
	le.PutUint64(b.header[8:], b.seed)
	if tables > 0 {
		d.storeWords(header+16, directory, tables, depth|b.shift<<8)
	} else if n > 0 {
		le.PutUint64(b.header[16:], b.groupsAt)
	}
	for i := range tables {
		d.store(directory+8*i, 8, table+i*tableSize)
		d.storeWords(table+i*tableSize, groups*groupSlots<<16|groups*groupLoad<<32|depth<<48, i, b.groupsAt+i*groups*m.groupSize, b.mask)
	}
}

// insert returns the number of the slot for a key, which is the content of a string or the bytes
// of an integer. The caller writes the slot.
func (d *decoder) insert(b *mapBuilder, key []byte) (number uint64, ok bool) {
	hash := b.sum(key)
	if d.NativeHash != nil {
		hash = d.NativeHash(key, b.key.kind != abi.ValueString, b.seed)
	}
	table, tag, probes := hash>>b.shift, hash&0x7F, 0
	for step, position := uint64(0), hash>>7; step <= b.mask; step, position = step+1, position+step+1 {
		group := table*(b.mask+1) + position&b.mask
		control := b.groups[group*b.groupSize:]
		w := le.Uint64(control)
		for same := (w ^ tag*ones - ones) &^ w & highs; same != 0; same &= same - 1 {
			number = group*groupSlots + uint64(bits.TrailingZeros64(same)/8)
			if slot := b.groups[b.slot(number):][:b.slotSize]; bytes.Equal(key, d.keyOf(b.mapType, slot)) {
				clear(slot) // the last value of a repeated key counts, but a patch may refer to this one
				return number, d.patchCount() == 0
			}
			if probes += 2; probes > freeProbes {
				d.spend(costValue + len(key))
			}
		}
		if w&highs == 0 {
			if probes++; probes > freeProbes {
				d.spend(costValue)
			}
			continue
		}
		if len(b.tables) > 0 {
			counters := b.tables[table*tableSize:]
			if le.Uint16(counters[4:]) == 0 {
				break
			}
			le.PutUint64(counters, le.Uint64(counters)+1-1<<32)
		}
		free := bits.TrailingZeros64(w&highs) &^ 7
		le.PutUint64(control, w^(0x80|tag)<<free)
		le.PutUint64(b.header, le.Uint64(b.header)+1)
		return group*groupSlots + uint64(free/8), true
	}
	return 0, false
}

// keyOf returns the key of a slot in the form that insert takes.
func (c *Converter) keyOf(m *mapType, slot []byte) []byte {
	if m.key.kind == abi.ValueString {
		return c.bytes(le.Uint64(slot), le.Uint64(slot[8:]))
	}
	return slot[:m.key.size]
}

func (d *decoder) goMap(t *valueType, at uint64, i int) int {
	n, more := d.count(i)
	if !more {
		return declined
	}
	var b mapBuilder
	d.newMap(&b, t, at, n)
	for i, more = d.src.open(i, '{'); more; n-- {
		if n == 0 {
			return declined
		}
		if i, _ = d.entry(&b, t, i); d.src.tight(i, ',') {
			i++
		} else {
			i, more = d.src.next(i, '{')
		}
	}
	return i
}

// entry decodes a key and its value, and returns the number of their slot.
func (d *decoder) entry(b *mapBuilder, t *valueType, i int) (end int, number uint64) {
	key, i := d.unquote(i)
	var word uint64
	if b.key.kind == abi.ValueString {
		word = d.keep(key)
	} else {
		if end, word = text(key).integer(b.key, 0); end != len(key) || string(key) == "-0" {
			return declined, 0
		}
		key = le.AppendUint64(d.scratch[:0], word)[:b.key.size]
	}
	if !d.short {
		var ok bool
		if number, ok = d.insert(b, key); !ok {
			return declined, 0
		}
		if slot := b.groups[b.slot(number):]; b.key.kind == abi.ValueString {
			le.PutUint64(slot, word)
			le.PutUint64(slot[8:], uint64(len(key)))
		} else {
			copy(slot, key)
		}
	}
	at := b.groupsAt + b.slot(number) + b.valueAt
	if b.indirect {
		target := d.allocate(t.pool, t.elem.size)
		d.store(at, 8, target)
		at = target
	}
	if d.src.tight(i, ':') {
		return d.value(t.elem, at, i+1), number
	}
	return d.value(t.elem, at, d.src.colon(i)), number
}

// goMap writes the map with a header at an address. old may be nil.
func (e *encoder) goMap(t *valueType, header uint64, old *image) {
	mark := e.sorter.mark()
	directory, tables := e.word(header+16), e.word(header+24)
	if tables == 0 && directory != 0 {
		e.listGroups(t.goMap, directory, 1, old)
	}
	for i := range tables {
		e.spend(costValue)
		if table := e.word(directory + 8*i); e.word(table+8) == i {
			e.listGroups(t.goMap, e.word(table+16), e.word(table+24)%maxTableGroups+1, old)
		}
	}
	e.members(t, mark, old)
}

// listGroups adds the entries of n groups to the sorter, except for those that old has.
func (e *encoder) listGroups(m *mapType, at, n uint64, old *image) {
	groups, known := e.bytes(at, n*m.groupSize), old.entriesIn(at, n)
	e.spend(costValue / 4 * int(n))
	for g := range n {
		for used := ^le.Uint64(groups[g*m.groupSize:]) & highs; used != 0; used &= used - 1 {
			number := g*groupSlots + uint64(bits.TrailingZeros64(used)/8)
			offset := m.slot(number)
			slot := groups[offset:][:m.slotSize]
			if e.spend(costSort); m.key.kind == abi.ValueString {
				e.spend(costByte * int(le.Uint32(slot[8:])))
			}
			if known != nil && known[number] > 0 && old.unchanged(e.Converter, int(known[number]-1), slot) {
				e.cache.kept[known[number]-1] = at + offset
			} else {
				e.list(e.slotMember(m, at+offset))
			}
		}
	}
}

func (e *encoder) slotMember(m *mapType, at uint64) member {
	value := at + m.valueAt
	if m.indirect {
		value = e.word(value)
	}
	if m.key.kind == abi.ValueString {
		return member{e.content(at), value}
	}
	return member{e.sorter.format(magnitude(m.key, e.load(at, m.key.size))), value}
}
