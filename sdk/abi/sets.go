package abi

import "unsafe"

// MaxSets bounds what map_set_all takes, in bytes.
const MaxSets = 4 << 10

// MaxSetValue bounds the value of a set among Sets, in bytes.
const MaxSetValue = 255

// numberSet is the size of a set whose key and value are numbers.
const numberSet = 24

// Sets are calls of MapSet that a guest puts off, to make them with one call of the host, map_set_all. The package comment has their layout.
type Sets struct {
	at    int
	limit int // 0: it takes none
	group int // of the last one; -1 while there is none
	words [MaxSets / 8]uint64
}

// Reset drops all, and says whether it takes any from now on.
func (s *Sets) Reset(takes bool) {
	s.at, s.limit, s.group = 0, 0, -1
	if takes {
		s.limit = MaxSets
	}
}

// Has tells whether one is of this group, which is the one at hand.
func (s *Sets) Has(group int) bool { return s.group == group }

// Empty tells that there is none.
func (s *Sets) Empty() bool { return s.at == 0 }

// Take returns all, as a view until the next is added, and drops them.
func (s *Sets) Take() []byte {
	at := s.at
	s.at, s.group = 0, -1
	return view(unsafe.Pointer(&s.words), at)
}

// FitsNumber tells that there is room for AddNumber.
func (s *Sets) FitsNumber() bool { return s.at+numberSet <= s.limit }

// AddNumber is Add with a key and a value of 8 bytes each, little-endian, after FitsNumber. It is small enough to be inlined.
func (s *Sets) AddNumber(group, message, index int, key, value uint64) {
	to := (*[3]uint64)(unsafe.Add(unsafe.Pointer(&s.words), s.at))
	to[0], to[1], to[2] = uint64(group|message<<16)|uint64(index)<<32|8<<48|8<<56, key, value
	s.at, s.group = s.at+numberSet, group
}

// Add puts a set off; false when there is no room, or key or value are too long.
func (s *Sets) Add(group, message, index int, key, value []byte) bool {
	valueAt := s.at + 8 + pad8(len(key))
	end := valueAt + pad8(len(value))
	if end > s.limit || len(key) > MaxMapKey || len(value) > MaxSetValue {
		return false
	}
	p := unsafe.Pointer(&s.words)
	store64(p, s.at, uint64(group|message<<16)|uint64(index)<<32|uint64(len(key))<<48|uint64(len(value))<<56)
	storeBytes(p, s.at+8, key)
	storeBytes(p, valueAt, value)
	s.at, s.group = end, group
	return true
}

// CountSets is how many sets there are; ok is false for bytes that are no Sets.
func CountSets(sets []byte) (n int, ok bool) {
	if len(sets) > MaxSets {
		return 0, false
	}
	for at := 0; at != len(sets); n++ {
		if at+8 > len(sets) {
			return 0, false
		}
		at += 8 + pad8(int(sets[at+6])) + pad8(int(sets[at+7]))
	}
	return n, true
}

// SetAll is the host's side, for sets that CountSets takes: it makes the calls in their order, up to the first that is refused, and returns the result of the last.
func SetAll(m Maps, sets []byte) (result int) {
	for len(sets) > 0 && result == 0 {
		head := le.Uint64(sets)
		keyBytes, valueBytes := int(head>>48&0xFF), int(head>>56)
		key, value := sets[8:], sets[8+pad8(keyBytes):]
		result = m.MapSet(int(uint16(head)), int(uint16(head>>16)), int(uint16(head>>32)), key[:keyBytes], value[:valueBytes])
		sets = value[pad8(valueBytes):]
	}
	return result
}
