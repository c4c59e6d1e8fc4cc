package postgresio

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/weir-run/weir/functions"
)

// appendKey appends the table and key of a row, or the record's key if the row is appended.
func (s *rowSet) appendKey(dst []byte, r *row) []byte {
	t := r.shape.table
	dst = binary.LittleEndian.AppendUint16(dst, t.number)
	if t.generatedKey() { // any two rows may have the same key
		return dst
	}
	if r.shape.operation == insert {
		return append(append(dst, r.parse().Key...), 1)
	}
	for _, c := range t.key {
		dst = append(append(dst, s.value(r, c)...), 0)
	}
	return dst
}

// findTargets sets each target to the index of the first write with the same key. Unlike a map, its
// hash table allocates nothing per key (BenchmarkPublish).
func (s *rowSet) findTargets(writes []write) {
	slots := make([]struct{ hash, first uint32 }, 2*len(writes)) // first counts from 1
	var key, other []byte
	for i := range writes {
		key = s.appendKey(key[:0], writes[i].row)
		hash := functions.Hash(key)
		for at := hash >> 32; ; at++ {
			slot := &slots[at%uint64(len(slots))]
			if slot.first == 0 {
				slot.hash, slot.first, writes[i].target = uint32(hash), uint32(i+1), i
				break
			}
			if first := int(slot.first - 1); slot.hash == uint32(hash) {
				if other = s.appendKey(other[:0], writes[first].row); bytes.Equal(key, other) {
					writes[i].target = first
					break
				}
			}
		}
	}
}

func (s *rowSet) compareKeys(a, b *row) int {
	for _, c := range a.shape.table.key {
		x, y := s.value(a, c), s.value(b, c)
		if order := cmp.Or(len(x)-len(y), bytes.Compare(x, y)); order != 0 {
			return order
		}
	}
	return 0
}

// sortByKey sorts by compareKeys. Most comparisons need only the length of the first key column and
// its 7 bytes after the common prefix, which saves their cache misses (BenchmarkPublish).
func (s *rowSet) sortByKey(rows []*row) {
	type abbreviated struct {
		key uint64
		row *row
	}
	c := rows[0].shape.table.key[0]
	prefix := s.value(rows[0], c)
	for _, r := range rows {
		value, n := s.value(r, c), 0
		for n < min(len(prefix), len(value)) && prefix[n] == value[n] {
			n++
		}
		prefix = prefix[:n]
	}
	sorted := make([]abbreviated, len(rows))
	for i, r := range rows {
		value, key := s.value(r, c), [8]byte{math.MaxUint8}
		if len(value) < math.MaxUint8 {
			key[0] = byte(len(value))
			copy(key[1:], value[len(prefix):])
		}
		sorted[i] = abbreviated{binary.BigEndian.Uint64(key[:]), r}
	}
	slices.SortFunc(sorted, func(a, b abbreviated) int {
		if a.key == b.key {
			return s.compareKeys(a.row, b.row)
		}
		return cmp.Compare(a.key, b.key)
	})
	for i := range sorted {
		rows[i] = sorted[i].row
	}
}
