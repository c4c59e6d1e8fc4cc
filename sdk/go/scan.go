package weir

import (
	"bytes"
	"encoding/binary"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

// A scan reads firstPage bytes of entries, or rangePage if it has an upper bound, and then 4 times as
// many each time, up to mapPage. firstPage must not shrink: a loop that drops entries of a list that
// fits in it skips none.
const rangePage, firstPage, mapPage = 1 << 10, 4 << 10, 16 << 10

// scan iterates over the entries of a map or a list, a page at a time:
//
//	for s.at < s.end || s.load(c) {
//		key, value := s.next()
//	}
//
// This loop makes no call per entry, which would dominate its cost (BenchmarkCollections).
type scan struct {
	index         int
	from, to      []byte
	buffer        []byte // the key at which the page starts, and then the page
	size          int    // of the page; 0 before the first
	last, at, end int    // offsets in buffer: of the previous entry, the next one and the page's end
	final         bool   // the page has reached to
}

// openScan starts a scan of the keys k with from <= k < to. nil is no bound.
func (c *Call) openScan(index int, from, to []byte) scan {
	s := scan{index: index, from: from, to: to}
	if n := len(c.pages) - 1; n >= 0 {
		s.buffer, c.pages = c.pages[n], c.pages[:n]
	}
	return s
}

// close keeps the buffer for another scan.
func (s *scan) close(c *Call) {
	if len(s.buffer) <= abi.MaxMapKey+mapPage {
		c.pages = append(c.pages, s.buffer)
	}
}

// next returns the next entry of the page, as views.
func (s *scan) next() (key, value []byte) {
	lengths, at := *(*[2]uint32)(unsafe.Pointer(&s.buffer[s.at])), s.at+abi.EntryHeader
	middle := at + int(lengths[0])
	s.last, s.at = s.at, middle+int(lengths[1])
	return s.buffer[at:middle], s.buffer[middle:s.at:s.at]
}

// load reads the next page, and reports whether it has entries.
func (s *scan) load(c *Call) bool {
	if s.final {
		return false
	}
	behind := s.size > 0
	if behind {
		s.at = s.last
		key, _ := s.next()
		s.from = s.buffer[:copy(s.buffer, key)]
	}
	n := abi.MapShort - max(min(4*s.size, mapPage), s.size, firstPage)
	if !behind && s.to != nil {
		n = abi.MapShort - rangePage
	}
	for n <= abi.MapShort {
		if s.size = abi.MapShort - n; len(s.buffer) < abi.MaxMapKey+s.size {
			s.buffer = make([]byte, abi.MaxMapKey+s.size)
		}
		n, _ = c.hostMaps().MapNext(c.reader(), s.index, s.from, behind, s.buffer[abi.MaxMapKey:][:s.size])
	}
	for s.at, s.end = abi.MaxMapKey, abi.MaxMapKey+n; s.to != nil && s.at < s.end; {
		if key, _ := s.next(); bytes.Compare(key, s.to) >= 0 {
			s.end, s.final = s.last, true
		}
	}
	s.at = abi.MaxMapKey
	return c.checkMap(n) && s.at < s.end
}

func (c *Call) deleteRange(index int, from, to []byte) {
	s := c.openScan(index, from, to)
	for s.at < s.end || s.load(c) {
		key, _ := s.next()
		c.deleteEntry(index, key)
	}
	s.close(c)
}

// deleteWhole makes the deletion that abi.MapWhole describes, and reports whether the host supports it.
func (c *Call) deleteWhole(index int, key []byte) bool {
	group, message := c.pass.Place()
	c.flush()
	return c.hostMaps().MapDelete(group, message, index|abi.MapWhole, key) == 0
}

func (c *Call) countEntries(index int) (length int) {
	var out [abi.EntryHeader + 8]byte
	if n, _ := c.hostMaps().MapNext(c.reader(), index|abi.MapWhole, nil, false, out[:]); n == len(out) {
		return int(binary.LittleEndian.Uint64(out[abi.EntryHeader:]))
	}
	s := c.openScan(index, nil, nil)
	for s.at < s.end || s.load(c) {
		s.next()
		length++
	}
	s.close(c)
	return length
}
