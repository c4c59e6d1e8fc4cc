package stdhost

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding"
	"encoding/binary"
	"hash"
	"hash/crc32"
)

const costHash, costHashByte = 200, 6

// resumable is a hash whose state can be set. Package hash keeps the serialized form compatible:
// a magic number, the big-endian state, a partial block and the length.
type resumable interface {
	hash.Hash
	encoding.BinaryAppender
	encoding.BinaryUnmarshaler
}

// blockHash applies a hash's compression function. Buffers: the little-endian state, whole blocks.
type blockHash struct {
	slot, wordBytes int
	magic           string
	create          func() hash.Hash
}

var (
	md5Blocks    = &blockHash{0, 4, "md5\x01", md5.New}
	sha1Blocks   = &blockHash{1, 4, "sha\x01", sha1.New}
	sha256Blocks = &blockHash{2, 4, "sha\x03", sha256.New}
	sha512Blocks = &blockHash{3, 8, "sha\x07", sha512.New}
)

func (k *blockHash) run(h *Host, _ int32, b *buffers) int {
	if h.hashes[k.slot] == nil {
		h.hashes[k.slot] = k.create().(resumable)
	}
	digest, state, blocks := h.hashes[k.slot], b[0], b[1]
	if len(state) != digest.Size() || len(blocks)%digest.BlockSize() != 0 || !h.spend(costHash+costHashByte*len(blocks)) {
		return Declined
	}
	h.scratch = append(append(h.scratch[:0], k.magic...), make([]byte, len(state)+digest.BlockSize()+8)...)
	swapWords(h.scratch[len(k.magic):], state, k.wordBytes)
	if digest.UnmarshalBinary(h.scratch) != nil {
		return Declined
	}
	digest.Write(blocks)
	saved, err := digest.AppendBinary(h.scratch[:0])
	if err != nil || string(saved[:len(k.magic)]) != k.magic {
		return Declined
	}
	swapWords(state, saved[len(k.magic):][:len(state)], k.wordBytes)
	return 0
}

// swapWords copies words of 4 or 8 bytes, and reverses their byte order.
func swapWords(dst, src []byte, size int) {
	for i := 0; i+size <= len(src); i += size {
		if size == 4 {
			binary.BigEndian.PutUint32(dst[i:], le.Uint32(src[i:]))
		} else {
			binary.BigEndian.PutUint64(dst[i:], le.Uint64(src[i:]))
		}
	}
}

// sum256 hashes a whole message. Buffers: the sum, the message.
func (h *Host) sum256(_ int32, b *buffers) int {
	if !h.spend(costHashByte * (len(b[1]) + sha256.BlockSize)) {
		return Declined
	}
	sum := sha256.Sum256(b[1])
	return deliver(b[0], sum[:])
}

// crc32 updates a checksum. Buffers: the checksum, the data.
func (h *Host) crc32(polynomial int32, b *buffers) int {
	p := uint32(polynomial)
	if p != crc32.IEEE && p != crc32.Castagnoli || len(b[0]) != crc32.Size || !h.spend(len(b[1])) {
		return Declined
	}
	le.PutUint32(b[0], crc32.Update(le.Uint32(b[0]), crc32.MakeTable(p), b[1]))
	return 0
}
