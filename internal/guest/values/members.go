package values

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"

	"github.com/weir-run/weir/sdk/abi"
)

const (
	costSort = 3 * costValue // per entry
	// maxMembers limits the host's memory for sorting.
	maxMembers = 1 << 20
)

// member is an entry of a map: the text of its key, and the address of its value.
type member struct {
	key   []byte
	value uint64
}

// sorter orders the entries of maps by key. Its slices are stacks, because maps nest.
type sorter struct {
	members []member
	order   []uint64 // parallel to members
	digits  []byte   // of integer keys
}

type sorterMark struct{ members, digits int }

func (s *sorter) mark() sorterMark { return sorterMark{len(s.members), len(s.digits)} }

func (s *sorter) release(m sorterMark) {
	s.members, s.order, s.digits = s.members[:m.members], s.order[:m.members], s.digits[:m.digits]
	if m == (sorterMark{}) {
		s.members, s.order, s.digits = reuse(s.members), reuse(s.order), reuse(s.digits)
	}
}

func (s *sorter) format(n uint64, negative bool) []byte {
	start := len(s.digits)
	if negative {
		s.digits = append(s.digits, '-')
	}
	s.digits = strconv.AppendUint(s.digits, n, 10)
	return s.digits[start:]
}

// sort returns the members after a mark, and their indices in order. It sorts integers that
// combine an index with the first bytes in which keys differ, and compares whole keys only in ties.
func (s *sorter) sort(mark sorterMark) (members []member, order []uint64) {
	if members = s.members[mark.members:]; len(members) == 0 {
		return nil, nil
	}
	shared, indexMask := members[0].key, uint64(1)<<bits.Len(uint(len(members)))-1
	for i := 1; i < len(members) && len(shared) > 0; i++ {
		shared = shared[:commonPrefix(shared, members[i].key)]
	}
	for i, m := range members {
		var prefix [8]byte
		copy(prefix[:], m.key[len(shared):])
		s.order = append(s.order, binary.BigEndian.Uint64(prefix[:])&^indexMask|uint64(i))
	}
	order = s.order[mark.members:]
	slices.Sort(order)
	for i := 0; i < len(order); {
		first, prefix := i, order[i]&^indexMask
		for ; i < len(order) && order[i]&^indexMask == prefix; i++ {
			order[i] &= indexMask
		}
		if i > first+1 {
			slices.SortFunc(order[first:i], func(a, b uint64) int { return bytes.Compare(members[a].key, members[b].key) })
		}
	}
	return members, order
}

// commonPrefix returns the number of leading bytes in which a and b are equal.
func commonPrefix(a, b []byte) (i int) {
	const block = 256
	n := min(len(a), len(b))
	for i+block <= n && bytes.Equal(a[i:i+block], b[i:i+block]) {
		i += block
	}
	for i+8 <= n && wordAt(a, i) == wordAt(b, i) {
		i += 8
	}
	for i < n && a[i] == b[i] {
		i++
	}
	return i
}

func (e *encoder) list(m member) {
	if len(e.sorter.members) == maxMembers {
		e.failure = abi.ValueDeclined
		return
	}
	e.sorter.members = append(e.sorter.members, m)
}

// entries writes a map from the addresses of its keys and values and their number.
func (e *encoder) entries(t *valueType, at uint64) {
	keys, values, mark := e.word(at), e.word(at+8), e.sorter.mark()
	for i := range e.load(at+16, 4) {
		key := e.content(keys + i*stringSize)
		e.spend(costSort + costByte*len(key))
		e.list(member{key, values + i*t.elem.size})
	}
	e.members(t, mark, nil)
}

// members writes an object of the members after a mark and the kept entries of old, if any.
func (e *encoder) members(t *valueType, mark sorterMark, old *image) {
	members, order := e.sorter.sort(mark)
	e.byte('{')
	start, next := e.n, 0
	for _, i := range order {
		if old != nil {
			next = e.keptEntries(old, next, old.search(next, members[i].key))
		}
		if e.failure != 0 {
			break
		}
		e.member(t, members[i])
	}
	if old != nil {
		e.keptEntries(old, next, old.length())
	}
	e.closeWith('}', start)
	e.sorter.release(mark)
}

// member writes a key, its value and a comma.
func (e *encoder) member(t *valueType, m member) {
	e.string(m.key)
	e.byte(':')
	e.value(t.elem, m.value, false)
	e.byte(',')
}

// closeWith writes a bracket in place of the last comma, if anything was written since start.
func (e *encoder) closeWith(bracket byte, start int) {
	if e.n > start && e.failure == 0 {
		e.n--
	}
	e.byte(bracket)
}
