package mapindex

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
)

// A record is a u8 length, a key, and the varint until: deleted, permanent, or with a TTL the tick by
// which the key's entry has expired.
const (
	deleted    = 0
	permanent  = 1
	tickMillis = 1024
)

// run is a list of records, sorted by their distinct keys.
type run struct {
	data             []byte
	records, deletes int64
	until            int64 // the latest
}

// net returns the number of keys that the run adds.
func (r *run) net() int64 { return r.records - 2*r.deletes }

func appendRecord(b, key []byte, until int64) []byte {
	return binary.AppendUvarint(append(append(b, byte(len(key))), key...), uint64(until))
}

// cursor is a position in a run.
type cursor struct {
	data     []byte
	at, size int // of the current record; size is 0 at the end
	until    int64
}

func (c *cursor) key() []byte { return c.data[c.at+1:][:c.data[c.at]] }

func (x *Index) first(data []byte) (c cursor) {
	c.data = data
	x.advance(&c)
	return c
}

func (x *Index) advance(c *cursor) {
	if c.at, c.size = c.at+c.size, 0; c.at == len(c.data) {
		return
	}
	end := c.at + 1 + int(c.data[c.at])
	until, n := binary.Uvarint(c.data[min(end, len(c.data)):])
	if n <= 0 {
		x.check(false)
		return
	}
	c.size, c.until = end+n-c.at, int64(until)
}

// offsetOf returns the offset of the first record whose key is at least key, or that is corrupt.
func offsetOf(data, key []byte) (at int) {
	for at < len(data) {
		end := at + 1 + int(data[at])
		if end >= len(data) || bytes.Compare(data[at+1:end], key) >= 0 {
			break
		}
		for at = end + 1; data[at-1] >= 0x80 && at < len(data); {
			at++
		}
	}
	return at
}

// take returns up to limit leading records of data.
func (x *Index) take(data []byte, limit int64) (r run) {
	c := x.first(data)
	for ; c.size > 0 && r.records < limit; x.advance(&c) {
		if r.records, r.until = r.records+1, max(r.until, c.until); c.until == deleted {
			r.deletes++
		}
	}
	r.data = data[:c.at]
	return r
}

func (x *Index) measure(data []byte) run { return x.take(data, math.MaxInt64) }

// merge merges two runs. With a TTL, the newer record of a key wins. Without one, a key's insertions
// and deletions alternate, so two records cancel out, which keeps all counts exact.
func (x *Index) merge(newer, older []byte) []byte {
	if len(newer) == 0 {
		return older
	}
	if len(older) == 0 {
		return newer
	}
	at, out := len(x.bytes), slices.Grow(x.bytes, len(newer)+len(older))
	a := x.first(newer)
	for ; a.size > 0 && len(older) > 0; x.advance(&a) {
		key := a.key()
		n := offsetOf(older, key)
		out, older = append(out, older[:n]...), older[n:]
		if bytes.HasPrefix(older, newer[a.at:][:1+len(key)]) {
			if older = older[x.first(older).size:]; x.root.step == 0 {
				continue
			}
		}
		out = append(out, newer[a.at:][:a.size]...)
	}
	x.bytes = append(append(out, newer[a.at:]...), older...)
	return x.bytes[at:]
}

// mergeAll merges one or more runs, given newest first. It divides them by size, so that a large run
// takes part in few merges.
func (x *Index) mergeAll(runs [][]byte) []byte {
	if len(runs) == 1 {
		return runs[0]
	}
	i, j := 1, len(runs)-1
	for left, right := len(runs[0]), len(runs[j]); i < j; {
		if left <= right {
			left, i = left+len(runs[i]), i+1
		} else {
			right, j = right+len(runs[j-1]), j-1
		}
	}
	return x.merge(x.mergeAll(runs[:i]), x.mergeAll(runs[i:]))
}

// live returns a run without its deletions and expired keys.
func (x *Index) live(data []byte) []byte {
	at := len(x.bytes)
	for c := x.first(data); c.size > 0; x.advance(&c) {
		if c.until != deleted && !x.expired(c.until, x.now-ClockGrace) {
			x.bytes = append(x.bytes, data[c.at:][:c.size]...)
		}
	}
	return x.bytes[at:]
}
