//go:build !amd64 || purego

package values

import (
	"math/bits"
	"unsafe"
)

const hasVectors = false

// copyPlain copies bytes up to the first that is special, and returns its index. If none of the
// first n is, it returns at least n. Both addresses must have room for n+shortBytes, and n > 0.
func copyPlain(to, from *byte, n int) int {
	for i := 0; i < n; i += 8 {
		if m := special(copyWord(to, from, i)); m != 0 {
			return i + bits.TrailingZeros64(m)>>3
		}
	}
	return n
}

// copyVerbatim is like copyPlain, but also stops at <, > and &.
func copyVerbatim(to, from *byte, n int) int {
	for i := 0; i < n; i += 8 {
		w := copyWord(to, from, i)
		if m := special(w) | (((w|2*ones)^'>'*ones-ones)|(w^'&'*ones-ones))&highs; m != 0 {
			return i + bits.TrailingZeros64(m)>>3
		}
	}
	return n
}

//go:nocheckptr
func copyWord(to, from *byte, i int) uint64 {
	w := le.Uint64((*[8]byte)(unsafe.Add(unsafe.Pointer(from), i))[:])
	le.PutUint64((*[8]byte)(unsafe.Add(unsafe.Pointer(to), i))[:], w)
	return w
}

// matchSimple may match any number of leading steps against the text s from index i >= 0. It returns
// their number and the index after them. It reads only below limit+shortBytes.
func matchSimple(_ []gapStep, _ *byte, i, _ int) (done, end int) { return 0, i }

// parseSimple may take any number of steps whose text is what the encoder writes. It reads text only
// below limit+maxStepBytes, and ends an element only if the arrays have room for another.
func parseSimple(*flatParser) {}
