package recordbatch

// shortLimit is the smallest zigzag value that needs more than 2 bytes. Most records stay below it:
// sizes up to 8 KiB, the first 8,192 records of a batch, and timestamp deltas up to 8 s.
const shortLimit = 1 << 14

// shortHead holds the up to 9 bytes before a short record's key. Its size avoids bounds checks.
type shortHead [16]byte

// take reads the varint at an index; see takeShort.
func (h *shortHead) take(at uint) (u, end uint) { return takeShort(h[at%16], h[(at+1)%16], at) }

// takeShort returns the zigzag value and end index of the varint that starts with these bytes at
// index at. If the varint is longer, the value is invalid and at least shortLimit.
func takeShort(first, second byte, at uint) (u, end uint) {
	if first < 0x80 {
		return uint(first), at + 1
	}
	return uint(first&0x7f) | uint(second)<<7, at + 2
}

// put writes a zigzag value below shortLimit at an index, and returns the end index.
func (h *shortHead) put(at, u uint) uint {
	if u < 0x80 {
		h[at%16] = byte(u)
		return at + 1
	}
	h[at%16], h[(at+1)%16] = byte(u)|0x80, byte(u>>7)
	return at + 2
}

// shortSize is how many bytes put writes.
func shortSize(u uint) uint { return 1 + (u+shortLimit-0x80)/shortLimit }
