package weir

import (
	"bytes"
	"encoding/binary"

	"github.com/weir-run/weir/sdk/abi"
)

// A scan reads firstPage bytes of entries, because it may end early, and then 4 times as many each
// time, up to mapPage.
const firstPage, mapPage = 1 << 10, 16 << 10

// scan iterates over the entries of a map or a list, a page at a time.
type scan struct {
	key, value []byte // the current entry, as views

	index  int
	to     []byte
	buffer []byte // the key at which the page starts, and then the page
	size   int    // of the page; 0 before the first
	rest   []byte // of the page
}

// openScan starts a scan of the keys k with from <= k < to. nil is no bound.
func (c *Call) openScan(index int, from, to []byte) scan {
	s := scan{index: index, key: from, to: to}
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

// next advances to the next entry, and reports whether there is one.
func (s *scan) next(c *Call) (ok bool) {
	if len(s.rest) == 0 {
		s.load(c)
	}
	s.key, s.value, s.rest, ok = abi.NextEntry(s.rest)
	return ok && (s.to == nil || bytes.Compare(s.key, s.to) < 0)
}

// load reads the page after the current key.
func (s *scan) load(c *Call) {
	behind := s.size > 0
	for s.size = max(min(4*s.size, mapPage), s.size, firstPage); ; {
		if len(s.buffer) < abi.MaxMapKey+s.size {
			s.buffer = make([]byte, abi.MaxMapKey+s.size)
		}
		if behind {
			s.key = s.buffer[:copy(s.buffer, s.key)]
		}
		page := s.buffer[abi.MaxMapKey:][:s.size]
		n, _ := c.hostMaps().MapNext(c.reader(), s.index, s.key, behind, page)
		if n > abi.MapShort {
			if c.checkMap(n) {
				s.rest = page[:n]
			}
			return
		}
		s.size = abi.MapShort - n
	}
}

func (c *Call) deleteRange(index int, from, to []byte) {
	s := c.openScan(index, from, to)
	for s.next(c) {
		c.deleteEntry(index, s.key)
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
	for s.next(c) {
		length++
	}
	s.close(c)
	return length
}
