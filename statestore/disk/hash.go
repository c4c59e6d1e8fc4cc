package disk

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
)

// seed makes a table's hashes unpredictable, so that users cannot choose colliding keys. Unlike a
// maphash.Seed, it is valid in the next process, which takes over the index.
type seed [3]uint64

func newSeed() seed { return seed{rand.Uint64(), rand.Uint64(), rand.Uint64()} }

// hash folds 128-bit products like wyhash (Wang Yi, 2019), with a secret in both factors.
func (s *seed) hash(key []byte) uint64 {
	le, n, h := binary.LittleEndian, len(key), s[0]
	for ; len(key) > 16; key = key[16:] {
		h = fold(le.Uint64(key)^s[1], le.Uint64(key[8:])^h)
	}
	var a, b uint64
	switch rest := len(key); {
	case rest >= 8:
		a, b = le.Uint64(key), le.Uint64(key[rest-8:])
	case rest >= 4:
		a, b = uint64(le.Uint32(key)), uint64(le.Uint32(key[rest-4:]))
	case rest > 0:
		a = uint64(key[0]) | uint64(key[rest/2])<<8 | uint64(key[rest-1])<<16
	}
	return fold(s[2]^uint64(n), fold(a^s[1], b^h))
}

func fold(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return hi ^ lo
}
