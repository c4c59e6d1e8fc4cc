package disk

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/statestore"
)

const (
	// A reference to a record is onDisk, the number of its extent, and the offset in it, in units.
	placeBits  = 18
	maxExtents = 1 << (31 - placeBits)

	// An extent is a sixteenth of what the key group has on disk, within these bounds: what it takes beside its records is little
	// then, and so is what one pass of cleaning leaves. So a key group has 16 GiB on disk at most, and 4 GiB of records that get extents of
	// their own.
	minExtentBytes = 64 << 10
	maxExtentBytes = unit << placeBits
	extentPart     = 16
	// sharedPart of an extent is the largest record that does not get one of its own.
	sharedPart = 4
)

// log is what a key group has on disk: records back to back in extents of the file. One that was replaced or deleted stays until its
// extent is cleaned (clean.go), or has nothing else.
type log struct {
	file    *file
	on      *volume  // that has the extents
	extents []extent // by number; one without a size is a number that is free
	writing int      // the extent that takes small records; -1: none
	taken   int64    // bytes of all extents
	freed   int64    // bytes of those that were given back since the last image, which may hold them
	written int64    // bytes of all records in them
	live    int64    // of these, in records that count
	records int      // their number, whether they count or not
	cleaned spot     // where the next window of the extent that is cleaned begins; its beginning: none is
}

// extent is a part of the file.
type extent struct {
	place
	End, Live int // bytes of its records, and of those that count
	Records   int
	Marked    bool // marks of its records mean what they say
}

// spot is a place in a log. Its extent may be gone, and another one have the number.
type spot struct {
	number int
	serial uint32
	offset int
}

// room finds the place of a record, behind which the next one follows: in the log, and in its extent.
func (l *log) room(size int) (ref uint32, x *extent, err error) {
	n := l.writing
	if n < 0 || l.extents[n].End+size > l.extents[n].Size {
		if n, err = l.extend(size); err != nil {
			return 0, nil, err
		}
	}
	x = &l.extents[n]
	ref = refOf(n, x.End)
	x.End += size
	x.Live += size
	x.Records++
	l.written += int64(size)
	l.live += int64(size)
	l.records++
	return ref, x, nil
}

func refOf(number, offset int) uint32 {
	return onDisk | uint32(number)<<placeBits | uint32(offset/unit)
}

// extend takes another extent for a record, and returns its number.
func (l *log) extend(size int) (int, error) {
	usual := minExtentBytes
	for int64(usual) < l.taken/extentPart && usual < maxExtentBytes {
		usual *= 2
	}
	shared := size <= usual/sharedPart
	if shared {
		size = usual
	}
	n := slices.IndexFunc(l.extents, func(x extent) bool { return x.Size == 0 })
	if n < 0 {
		n = len(l.extents)
	}
	if n == maxExtents {
		return 0, fmt.Errorf("%w: a key group has reached its limit at %d bytes on disk; create a new job with more keyGroups", statestore.ErrFull, l.taken)
	}
	on, where, err := l.file.take(size)
	if err != nil {
		return 0, err
	}
	if n == len(l.extents) {
		l.extents = append(l.extents, extent{})
	}
	l.on, l.extents[n] = on, extent{place: where, Marked: true}
	l.taken += int64(where.Size)
	if shared {
		l.close()
		l.writing = n
	}
	return n, nil
}

// close has no more records follow in the extent that takes them.
func (l *log) close() {
	n := l.writing
	if l.writing = -1; n >= 0 && l.extents[n].Live == 0 {
		l.giveBack(n)
	}
}

// extent is the number of the one that a reference names, and the offset in it.
func (l *log) extent(ref uint32) (n, offset int) {
	return int(ref &^ onDisk >> placeBits), int(ref&(1<<placeBits-1)) * unit
}

// usual is what is read of a record at first: twice the mean, so that one read is enough for most, and little is read for nothing.
func (l *log) usual() int { return int(2 * l.written / int64(l.records)) }

// release notes that a record of some bytes does not count any more.
func (l *log) release(ref uint32, size int) {
	n, _ := l.extent(ref)
	x := &l.extents[n]
	x.Live -= size
	l.live -= int64(size)
	if x.Live == 0 && n != l.writing {
		l.giveBack(n)
	}
}

// giveBack returns an extent in which nothing counts.
func (l *log) giveBack(n int) {
	x := &l.extents[n]
	l.taken -= int64(x.Size)
	l.freed += int64(x.Size)
	l.written -= int64(x.End)
	l.records -= x.Records
	l.file.give(x.place)
	*x = extent{}
}

// has says whether there are records at a place.
func (l *log) has(at spot) bool {
	return at.number < len(l.extents) && l.extents[at.number].Serial == at.serial && at.offset < l.extents[at.number].End
}

// after is the first place from one on that has records.
func (l *log) after(from spot) (spot, bool) {
	if l.has(from) {
		return from, true
	}
	for n := from.number; n < len(l.extents); n++ {
		if x := &l.extents[n]; x.End > 0 && x.Serial != from.serial {
			return spot{number: n, serial: x.Serial}, true
		}
	}
	return spot{}, false
}

// unmark has the marks of all records mean nothing any more.
func (l *log) unmark() {
	for i := range l.extents {
		l.extents[i].Marked = false
	}
	l.close()
}

// free gives all extents back.
func (l *log) free() {
	for i := range l.extents {
		if l.extents[i].Size > 0 {
			l.file.give(l.extents[i].place)
		}
	}
	*l = log{file: l.file, writing: -1}
}
