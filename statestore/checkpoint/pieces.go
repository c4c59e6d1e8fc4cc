package checkpoint

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/statestore"
)

const (
	// A key group is compacted as a whole up to 1/wholePart of the free memory, or minWholeBytes.
	wholePart, minWholeBytes = 16, 2 << 20
	// maxPieceBytes limits the blocks of a larger key group, unless one entry exceeds it.
	maxPieceBytes = 2 << 20
	// indexEntryBytes is what a key takes in a growing map, besides its own bytes.
	indexEntryBytes = 96
	// reserveStep keeps reservations rare.
	reserveStep = 2 << 20
	// letterState is the state of dead letters. A large letter has several entries, and a purge
	// expects them in one block.
	letterState = functions.DelayedState &^ functions.MapEntries
)

// wholeLimit returns the stored size of the largest key group to compact in one piece.
func wholeLimit(ctx context.Context) int64 {
	work := membudget.WorkOf(ctx)
	return max(work.Room()/wholePart, minWholeBytes)
}

// pieces compacts a key group that is too large for memory, as when one key has most of a job's state
// or timers. It reads one block at a time, newest first, and remembers only the keys. The result is a
// series of blocks that have no key in common.
type pieces struct {
	group functions.KeyGroup
	only  func(*statestore.Entry) bool // selects by state and key; nil selects all
	keep  func(*statestore.Entry) bool
	write func(block []byte) error
	work  *membudget.Work
	pace  *pacer

	newest   map[string]int // by state and key: the number of the entry that wins
	entries  int            // numbered so far
	name     []byte
	held     int64 // bytes of the input buffer and of newest
	reserved int64
	out      *statestore.BlockWriter
	letters  *statestore.BlockWriter // is written only between two input blocks
}

// inPieces passes the newest entries of a key group to write, except those that only or keep rejects.
func (f *blockFiles) inPieces(ctx context.Context, group functions.KeyGroup, pace *pacer,
	only, keep func(*statestore.Entry) bool, write func([]byte) error) error {
	f.ahead.close() // its plan has this key group next
	f.ahead, f.planned, f.memory, f.folder = nil, nil, nil, statestore.Folder{}
	f.work.Release()
	f.work = membudget.Work{}

	work := membudget.WorkOf(ctx)
	defer func() { work.Release() }()
	p := pieces{group: group, only: only, keep: keep, write: write, work: &work, pace: pace, newest: map[string]int{}}
	p.out, p.letters = statestore.NewBlockWriter(group, nil), statestore.NewBlockWriter(group, nil)
	places := f.since(group, 0)
	for i := range places {
		p.held = max(p.held, places[i].section.Length)
	}
	if err := p.need(0); err != nil {
		return err
	}
	buffer := make([]byte, p.held)
	for _, place := range slices.Backward(places) {
		if err := ctx.Err(); err != nil {
			return err
		}
		started := time.Now()
		block, err := place.file.readInto(buffer, place.section)
		if err != nil {
			return err
		}
		if f.remote {
			pace.exclude(time.Since(started))
		}
		if place.section.Length == int64(len(buffer)) { // all its pages are resident now
			work.Allocated()
		}
		// The oldest base hides nothing and repeats no key, so its keys need no memory.
		if err := p.add(block, place.section.Kind != KindBase || place.file != places[0].file); err != nil {
			return err
		}
		if len(p.letters.Bytes()) > maxPieceBytes {
			if err := p.flush(p.letters); err != nil {
				return err
			}
		}
	}
	if err := p.flush(p.out); err != nil {
		return err
	}
	return p.flush(p.letters)
}

// need reserves what is held, and room for a piece that ends with an entry of so many bytes.
func (p *pieces) need(entry int) error {
	bytes := p.held + 3*int64(max(entry, maxPieceBytes)+len(p.letters.Bytes()))
	if bytes <= p.reserved {
		return nil
	}
	p.reserved = bytes + reserveStep
	started := time.Now()
	err := p.work.Need(p.reserved)
	p.pace.exclude(time.Since(started))
	return err
}

// add copies the entries of a block that no later one has replaced.
func (p *pieces) add(block []byte, remember bool) error {
	if len(block) == 0 {
		return nil
	}
	if of, _, err := statestore.ReadBlockHeader(block); err == nil && of != p.group {
		return fmt.Errorf("%w: a block of key group %d", statestore.ErrBlock, of)
	}
	number := p.entries
	if remember {
		if err := p.index(block); err != nil {
			return err
		}
	}
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return err
		}
		winner, known := p.newest[string(p.nameOf(&e))]
		if (!known || remember && winner == number) && p.selects(&e) && p.keep(&e) {
			if err := p.put(&e); err != nil {
				return err
			}
		}
		number++
	}
	return nil
}

// index numbers the entries of a block. Within it, the last entry of a key wins.
func (p *pieces) index(block []byte) error {
	first := p.entries
	for e, err := range statestore.Entries(block) {
		if err != nil {
			return err
		}
		if !p.selects(&e) {
			p.entries++
			continue
		}
		winner, known := p.newest[string(p.nameOf(&e))]
		if !known {
			p.held += int64(len(p.name) + indexEntryBytes)
			if err := p.need(0); err != nil {
				return err
			}
		}
		if !known || winner >= first {
			p.newest[string(p.name)] = p.entries
		}
		p.entries++
	}
	return nil
}

func (p *pieces) selects(e *statestore.Entry) bool { return p.only == nil || p.only(e) }

func (p *pieces) nameOf(e *statestore.Entry) []byte {
	p.name = append(binary.LittleEndian.AppendUint16(p.name[:0], e.State), e.Key...)
	return p.name
}

func (p *pieces) put(e *statestore.Entry) error {
	out, size := p.out, statestore.EntryBytes(e)
	if e.State == letterState {
		out = p.letters
	} else if len(out.Bytes())+size > maxPieceBytes {
		if err := p.flush(out); err != nil {
			return err
		}
	}
	if err := p.need(size); err != nil {
		return err
	}
	out.Add(e)
	return nil
}

func (p *pieces) flush(out *statestore.BlockWriter) error {
	if out.Count() == 0 {
		return nil
	}
	block := out.Bytes()
	err := p.write(block)
	*out = *statestore.NewBlockWriter(p.group, block)
	return err
}
