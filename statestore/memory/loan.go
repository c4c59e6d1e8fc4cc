package memory

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// maxLoans bounds from how many arenas a backend has memory, since each may be asked for a block that is taken or given back.
// Key groups that change their backend again and again leave some memory in each arena on their way; one that would exceed
// the bound is loaded instead, which brings all that it has into one.
const maxLoans = 32

// loan is memory of another arena that tables here have: a key group that changes its backend keeps its blocks. They count
// against the limit of who has them, and go back to where they are from. What is free there is taken before more is mapped, so
// that the arena of a backend that is closed holds no memory which nobody can use.
//
// An arena is locked behind those that borrow from it. No two borrow from each other, since a backend that has given key
// groups away takes none.
type loan struct {
	from  *arena
	bytes int64
}

func (l loan) same(other loan) bool { return l.from == other.from }

// Adopt takes the table of a key group over with its memory; see statestore.Backend.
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

// adopt makes the blocks of another arena's table loans of this one. False, and nothing has changed, when that exceeds a limit.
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

// lender is the loan from an arena, made when there is none.
func lender(loans *[]loan, from *arena) *loan {
	at := slices.IndexFunc(*loans, loan{from: from}.same)
	if at < 0 {
		at = len(*loans)
		*loans = append(*loans, loan{from: from})
	}
	return &(*loans)[at]
}

// home is the arena that a block lies in: this one, or one that it borrows from.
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

// borrow takes a block that is free in another arena; nil when there is none, or no room within the limit.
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

// giveBack returns a borrowed block.
func (a *arena) giveBack(block []byte) {
	from := a.lenderOf(block)
	from.put(block)
	a.repay(loan{from: from, bytes: int64(cap(block))})
}

// repay lowers a loan, and lets go of an arena from which nothing is left.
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
