package memory

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// maxLoans limits the arenas that a backend borrows from, because each allocation may search them
// all. A key group that moves repeatedly leaves memory in each arena. At the limit it is loaded
// instead of adopted, which gathers it into one.
const maxLoans = 32

// loan is memory from another arena, which came with an adopted key group. Its blocks count against
// the borrower's limit, and are freed to the lender. The lender's free blocks are used before
// mapping more, so a closed backend's arena wastes no memory.
//
// Lock order is borrower, then lender. There are no cycles, because a backend that has given key
// groups away adopts none.
type loan struct {
	from  *arena
	bytes int64
}

func (l loan) same(other loan) bool { return l.from == other.from }

// Adopt takes over a key group's table with its memory; see statestore.Backend.
func (b *Backend) Adopt(group functions.KeyGroup, from statestore.Backend) bool {
	other, ok := from.(*Backend)
	if !ok {
		return false
	}
	theirs, errTheirs := other.place(group)
	ours, errOurs := b.place(group)
	if errTheirs != nil || errOurs != nil || *ours != nil {
		return false
	}
	t := *theirs
	if t == nil {
		return true
	}
	if t.block != nil || !b.arena.adopt(t, other.arena) {
		return false
	}
	t.arena, t.undo = b.arena, &b.undo
	*ours, *theirs = t, nil
	return true
}

// blocks yields all memory of a table.
func (t *table) blocks(yield func([]byte) bool) {
	all := [][][]byte{{t.memory, t.block}, t.chunks, t.large}
	if x := t.timers; x != nil {
		all = append(all, [][]byte{x.memory}, x.chunks)
	}
	for _, blocks := range all {
		for _, block := range blocks {
			if block != nil && !yield(block) {
				return
			}
		}
	}
}

// adopt borrows a table's blocks. If that would exceed a limit, it does nothing and returns false.
func (a *arena) adopt(t *table, other *arena) bool {
	var moved []loan
	sum := 0
	for block := range t.blocks {
		at := lender(&moved, other.home(block))
		at.bytes += int64(cap(block))
		sum += cap(block)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	arenas := len(a.loans)
	for _, m := range moved {
		if !slices.ContainsFunc(a.loans, m.same) {
			arenas++
		}
	}
	if !a.hasRoom(sum) || arenas > maxLoans {
		return false
	}
	for _, m := range moved {
		l := lender(&a.loans, m.from)
		if l.bytes == 0 {
			m.from.hold()
		}
		l.bytes += m.bytes
		a.borrowed += m.bytes
		if m.from != other {
			other.mu.Lock()
			other.repay(m)
			other.mu.Unlock()
		}
	}
	return true
}

// lender returns the loan from an arena, and creates it if needed.
func lender(loans *[]loan, from *arena) *loan {
	at := slices.IndexFunc(*loans, loan{from: from}.same)
	if at < 0 {
		at = len(*loans)
		*loans = append(*loans, loan{from: from})
	}
	return &(*loans)[at]
}

// home returns the arena that contains a block: this one, or a lender.
func (a *arena) home(block []byte) *arena {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, ours := a.find(block); ours {
		return a
	}
	return a.lenderOf(block)
}

func (a *arena) lenderOf(block []byte) *arena {
	for _, l := range a.loans {
		if l.from.has(block) {
			return l.from
		}
	}
	panic(fmt.Sprintf("memory: block of %d bytes belongs to no arena", cap(block)))
}

func (a *arena) has(block []byte) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, ours := a.find(block)
	return ours
}

// borrow allocates from a lender. It returns nil if none has room, or the limit is reached.
func (a *arena) borrow(order int) []byte {
	size := minBlockBytes << order
	if !a.hasRoom(size) {
		return nil
	}
	for i := range a.loans {
		l := &a.loans[i]
		l.from.mu.Lock()
		block := l.from.fit(order)
		l.from.mu.Unlock()
		if block != nil {
			l.bytes += int64(size)
			a.borrowed += int64(size)
			return block
		}
	}
	return nil
}

func (a *arena) giveBack(block []byte) {
	from := a.lenderOf(block)
	from.put(block)
	a.repay(loan{from: from, bytes: int64(cap(block))})
}

// repay reduces a loan, and releases the lender when it reaches zero.
func (a *arena) repay(part loan) {
	a.borrowed -= part.bytes
	l := lender(&a.loans, part.from)
	if l.bytes -= part.bytes; l.bytes == 0 {
		a.loans = slices.DeleteFunc(a.loans, part.same)
		if err := part.from.release(); err != nil && a.err == nil {
			a.err = err
		}
	}
}
