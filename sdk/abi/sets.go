package abi

import "unsafe"

// MaxSets is the maximum size of the input of map_set_all in bytes.
const MaxSets = 4 << 10

// MaxSetValue is the maximum size of a value in [Sets] in bytes.
const MaxSetValue = 255

// numberSet is the size of a set whose key and value are numbers.
const numberSet = 24

// Sets buffers MapSet calls so that a guest can make them in one host call, map_set_all.
// docs/internals/abi.md describes the layout.
type Sets struct {
	at    int
	limit int // 0: it takes none
	group int // of the last one; -1 while there is none
	words [MaxSets / 8]uint64
}

// Reset empties the buffer, and enables or disables buffering.
func (s *Sets) Reset(takes bool) {
	s.at, s.limit, s.group = 0, 0, -1
	if takes {
		s.limit = MaxSets
	}
}

// Has reports whether a write is buffered for the given group, which must be the current one.
func (s *Sets) Has(group int) bool { return s.group == group }

// Empty reports whether no writes are buffered.
func (s *Sets) Empty() bool { return s.at == 0 }

// Take returns the buffered writes and empties the buffer. The slice is valid until the next write.
func (s *Sets) Take() []byte {
	at := s.at
	s.at, s.group = 0, -1
	return view(unsafe.Pointer(&s.words), at)
}

// FitsNumber reports whether there is room for AddNumber.
func (s *Sets) FitsNumber() bool { return s.at+numberSet <= s.limit }

// AddNumber is an inlinable Add for an 8-byte key and value, both little-endian. Check FitsNumber
// first.
func (s *Sets) AddNumber(group, message, index int, key, value uint64) {
	to := (*[3]uint64)(unsafe.Add(unsafe.Pointer(&s.words), s.at))
	to[0], to[1], to[2] = uint64(group|message<<16)|uint64(index)<<32|8<<48|8<<56, key, value
	s.at, s.group = s.at+numberSet, group
}

// Add buffers a write. It returns false if the buffer is full or the key or value is too long.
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

// CountSets returns the number of encoded writes. ok is false if the encoding is invalid.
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

// SetAll implements map_set_all for input that CountSets accepts. It applies the writes in order,
// stops at the first rejected one, and returns the last result.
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
