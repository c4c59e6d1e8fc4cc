package stdhost

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"math/big"
	"math/bits"
	"slices"
)

const (
	costGCM, costGCMByte = 2500, 4
	costEd25519          = 200_000
	costP256, costP384   = 350_000, 3_000_000
	costLimbProduct      = 10

	maxLimbs = 64 // RSA with 4096 bits
)

// gcmFor charges for an operation and returns its cipher, or nil. Buffers: output, the key as
// little-endian words, nonce, input, additional data.
func (h *Host) gcmFor(tagSize int32, b *buffers) cipher.AEAD {
	var key [32]byte
	size := len(b[3]) + len(b[4])
	if tagSize != 16 || len(b[1]) > len(key) || len(b[2]) != 12 || size > maxCopied || !h.spend(costGCM+costGCMByte*size) {
		return nil
	}
	swapWords(key[:], b[1], 4)
	block, err := aes.NewCipher(key[:len(b[1])])
	if err != nil {
		return nil
	}
	gcm, _ := cipher.NewGCM(block) // nil on error
	return gcm
}

func (h *Host) sealGCM(tagSize int32, b *buffers) int {
	gcm := h.gcmFor(tagSize, b)
	if gcm == nil {
		return Declined
	}
	h.scratch = gcm.Seal(h.scratch[:0], b[2], b[3], b[4])
	return deliver(b[0], h.scratch)
}

// openGCM returns 1 if the input is authentic, and otherwise 0.
func (h *Host) openGCM(tagSize int32, b *buffers) int {
	gcm := h.gcmFor(tagSize, b)
	if gcm == nil {
		return Declined
	}
	var err error
	if h.scratch, err = gcm.Open(h.scratch[:0], b[2], b[3], b[4]); deliver(b[0], h.scratch) == Declined {
		return Declined
	}
	return boolean(err == nil)
}

// signEd25519 signs a message. Buffers: signature, private key, message.
func (h *Host) signEd25519(_ int32, b *buffers) int {
	if len(b[1]) != ed25519.PrivateKeySize || len(b[2]) > maxCopied || !h.spend(costEd25519+2*costHashByte*len(b[2])) {
		return Declined
	}
	return deliver(b[0], ed25519.Sign(slices.Clone(b[1]), b[2])) // Sign needs a key on the Go heap
}

// verifyEd25519 returns 1 if a signature is valid, and otherwise 0. Buffers: signature, public key, message.
func (h *Host) verifyEd25519(_ int32, b *buffers) int {
	if len(b[1]) != ed25519.PublicKeySize || len(b[2]) > maxCopied || !h.spend(costEd25519+costHashByte*len(b[2])) {
		return Declined
	}
	return boolean(ed25519.Verify(b[1], b[2], b[0]))
}

// verifyECDSA returns 1 if a signature is valid, and otherwise 0. Buffers: uncompressed key, hash, r, s.
func (h *Host) verifyECDSA(_ int32, b *buffers) int {
	curve, cost, size := elliptic.P256(), costP256, 32
	if len(b[0]) > 1+2*size {
		curve, cost, size = elliptic.P384(), costP384, 48
	}
	if len(b[0]) != 1+2*size || len(b[2]) > size || len(b[3]) > size || !h.spend(cost) {
		return Declined
	}
	key, err := ecdsa.ParseUncompressedPublicKey(curve, b[0])
	if err != nil {
		return Declined
	}
	return boolean(ecdsa.Verify(key, b[1], new(big.Int).SetBytes(b[2]), new(big.Int).SetBytes(b[3])))
}

// montgomery computes x*y/R mod m without the final subtraction, and returns the carry. Buffers of
// 64-bit limbs: the result, whose first limb is -1/m on entry; x; y; m. Unlike in math/big, the time
// does not depend on the values, which may be private keys.
func (h *Host) montgomery(_ int32, b *buffers) int {
	n := len(b[0]) / 8
	if n == 0 || n > maxLimbs || min(len(b[1]), len(b[2]), len(b[3])) < 8*n || !h.spend(200+costLimbProduct*n*n) {
		return Declined
	}
	var sum [2 * maxLimbs]uint64
	var x, m [maxLimbs]uint64
	for i := range n {
		x[i], m[i] = le.Uint64(b[1][8*i:]), le.Uint64(b[3][8*i:])
	}
	inverse, carry := le.Uint64(b[0]), uint64(0)
	for i := range n {
		high := addProduct(sum[i:], x[:n], le.Uint64(b[2][8*i:]))
		sum[i+n], carry = bits.Add64(high, addProduct(sum[i:], m[:n], sum[i]*inverse), carry)
	}
	for i, limb := range sum[n : 2*n] {
		le.PutUint64(b[0][8*i:], limb)
	}
	return int(carry)
}

// addProduct adds limbs*factor to the first len(limbs) limbs of sum, and returns the overflow.
func addProduct(sum, limbs []uint64, factor uint64) (overflow uint64) {
	sum = sum[:len(limbs)]
	for i, limb := range limbs {
		high, low := bits.Mul64(limb, factor)
		low, first := bits.Add64(low, sum[i], 0)
		low, second := bits.Add64(low, overflow, 0)
		sum[i], overflow = low, high+first+second
	}
	return overflow
}
