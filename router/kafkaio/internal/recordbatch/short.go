package recordbatch

// shortLimit is the least number, in its zigzag form, that a varint of two bytes does not hold. Those of most records are below it: sizes up to 8 KiB,
// the first 8192 records of a batch, and 8 s between their times.
const shortLimit = 1 << 14

// shortHead has room for what a record with short numbers has ahead of its key, 9 bytes, and a length at which no index needs a check.
type shortHead [16]byte

// take reads a varint at a place, and says where it ends; see takeShort.
func (h *shortHead) take(at uint) (u, end uint) { return takeShort(h[at%16], h[(at+1)%16], at) }

// takeShort is the zigzag form of the varint that begins with these bytes, at a place: shortLimit or more, and of no use, when it has more.
func takeShort(first, second byte, at uint) (u, end uint) {
	if first < 0x80 {
		return uint(first), at + 1
	}
	return uint(first&0x7f) | uint(second)<<7, at + 2
}

// put writes a zigzag form below shortLimit at a place, and returns where it ends.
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
