package stdhost

// The primitives of crypto.subtle in TypeScript functions.

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"math/big"
	"math/bits"
	"slices"
)

const (
	costParseKey = 40_000
	costP521     = 10_000_000

	maxKeyBytes            = 4096 // of a SubjectPublicKeyInfo
	minRSABits, maxRSABits = 1024, 8192
)

// hashOfSize selects a hash by the size of its sum.
var hashOfSize = map[int32]crypto.Hash{20: crypto.SHA1, 32: crypto.SHA256, 48: crypto.SHA384, 64: crypto.SHA512}

var costOfCurve = map[string]int{"P-256": costP256, "P-384": costP384, "P-521": costP521}

// chargeHash charges for hashing length bytes, and for the extra blocks of padding and HMAC.
func (h *Host) chargeHash(size int32, length int) (crypto.Hash, bool) {
	kind, known := hashOfSize[size]
	return kind, known && h.spend(costHash+costHashByte*(length+512))
}

// digest hashes a message. Buffers: the sum, the message.
func (h *Host) digest(size int32, b *buffers) int {
	kind, ok := h.chargeHash(size, len(b[1]))
	if !ok {
		return Declined
	}
	sum := kind.New()
	sum.Write(b[1])
	return deliver(b[0], sum.Sum(nil))
}

// hmac authenticates a message. Buffers: the code, the key, the message.
func (h *Host) hmac(size int32, b *buffers) int {
	kind, ok := h.chargeHash(size, len(b[1])+len(b[2]))
	if !ok {
		return Declined
	}
	mac := hmac.New(kind.New, b[1])
	mac.Write(b[2])
	return deliver(b[0], mac.Sum(nil))
}

// parseKey returns the key of a SubjectPublicKeyInfo, or nil.
func (h *Host) parseKey(spki []byte) crypto.PublicKey {
	if len(spki) > maxKeyBytes || !h.spend(costParseKey) {
		return nil
	}
	key, err := x509.ParsePKIXPublicKey(slices.Clone(spki))
	if err != nil {
		return nil
	}
	return key
}

// describeKey converts a public key, or returns 0 if it is invalid. Buffers: the JWK, the
// SubjectPublicKeyInfo.
func (h *Host) describeKey(_ int32, b *buffers) int {
	text := base64.RawURLEncoding.EncodeToString
	var jwk []byte
	switch key := h.parseKey(b[1]).(type) {
	case *rsa.PublicKey:
		jwk = fmt.Appendf(nil, `{"kty":"RSA","n":%q,"e":%q}`, text(key.N.Bytes()), text(big.NewInt(int64(key.E)).Bytes()))
	case *ecdsa.PublicKey:
		if point, err := key.Bytes(); err == nil {
			y := 1 + len(point)/2
			jwk = fmt.Appendf(nil, `{"kty":"EC","x":%q,"y":%q,"crv":%q}`, text(point[1:y]), text(point[y:]), key.Params().Name)
		}
	case ed25519.PublicKey:
		jwk = fmt.Appendf(nil, `{"crv":"Ed25519","x":%q,"kty":"OKP"}`, text(key))
	}
	return deliver(b[0], jwk)
}

// verify returns 1 if a signature is valid, and otherwise 0. Buffers: the signature, the
// SubjectPublicKeyInfo, and the digest (for Ed25519, the message). A positive salt length selects
// RSA-PSS. An ECDSA signature is r and s at their full width.
func (h *Host) verify(saltLength int32, b *buffers) int {
	signature, signed := b[0], b[2]
	switch key := h.parseKey(b[1]).(type) {
	case *rsa.PublicKey:
		return h.verifyRSA(key, int(saltLength), signed, signature)
	case *ecdsa.PublicKey:
		if cost, known := costOfCurve[key.Params().Name]; known && h.spend(cost) {
			n := (key.Params().BitSize + 7) / 8
			return boolean(len(signature) == 2*n &&
				ecdsa.Verify(key, signed, new(big.Int).SetBytes(signature[:n]), new(big.Int).SetBytes(signature[n:])))
		}
	case ed25519.PublicKey:
		if h.spend(costEd25519 + costHashByte*len(signed)) {
			return boolean(ed25519.Verify(key, signed, signature))
		}
	}
	return Declined
}

func (h *Host) verifyRSA(key *rsa.PublicKey, saltLength int, digest, signature []byte) int {
	kind, known := hashOfSize[int32(len(digest))]
	size := key.N.BitLen()
	// The modulus is prepared on each call, which takes about as long as 16 multiplications.
	limbs, products := (size+63)/64, 16+bits.Len(uint(key.E))+bits.OnesCount(uint(key.E))
	if !known || size < minRSABits || size > maxRSABits || !h.spend(costLimbProduct*limbs*limbs*products) {
		return Declined
	}
	if saltLength > 0 {
		return boolean(rsa.VerifyPSS(key, kind, digest, signature, &rsa.PSSOptions{SaltLength: saltLength}) == nil)
	}
	return boolean(rsa.VerifyPKCS1v15(key, kind, digest, signature) == nil)
}
