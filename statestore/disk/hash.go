package disk

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
)

// seed makes the hashes of a table unpredictable, so that nobody can choose keys that collide. Unlike that of hash/maphash it means
// the same to the next process, which takes the index over.
type seed [3]uint64

func newSeed() seed { return seed{rand.Uint64(), rand.Uint64(), rand.Uint64()} }

// hash folds 128-bit products of the key and the seed, as wyhash does (Wang Yi, 2019), with a secret in both factors.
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
