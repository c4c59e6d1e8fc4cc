package history

import (
	"cmp"
	"slices"
	"time"
)

// Past is the decoded history of one key.
type Past struct {
	Head    Head
	Entries []*Entry // ordered by Sequence, which is set
}

// Add decodes a stored head or entry of the key. They may come in any order.
func (p *Past) Add(item, value []byte) (err error) {
	sequence, isEntry := Sequence(item)
	if !isEntry {
		p.Head, err = ParseHead(value)
		return err
	}
	e, err := Parse(value)
	if err != nil {
		return err
	}
	e.Sequence = sequence
	at, _ := slices.BinarySearchFunc(p.Entries, sequence, func(e *Entry, n uint64) int { return cmp.Compare(e.Sequence, n) })
	p.Entries = slices.Insert(p.Entries, at, e)
	return nil
}

// Gone counts the entries right before Entries[i] that have rotated out or expired. If i is
// len(Entries), it counts those after the last one, which a shorter keepFor has made expire first.
func (p *Past) Gone(i int) uint64 {
	previous, next := uint64(0), p.Head.Newest+1
	if i > 0 {
		previous = p.Entries[i-1].Sequence
	}
	if i < len(p.Entries) {
		next = p.Entries[i].Sequence
	}
	return max(next, previous+1) - previous - 1
}

// Interrupted reports whether history has been off since the key's last recorded invocation.
func (p *Past) Interrupted(period int) bool {
	return p.Head.Period != 0 && int(p.Head.Period) != period
}

// CompleteSince returns the time after which no entry is missing, or the zero time if the latest
// ones may be. period is the function's in functions.Dictionary.History. Nothing is known about the
// time before entry 1, because the numbers restart after a history has expired or been deleted.
func (p *Past) CompleteSince(period int) (since time.Time) {
	if period <= 0 || p.Interrupted(period) || p.Head.Skipped > 0 || p.Gone(len(p.Entries)) > 0 {
		return since
	}
	for i, e := range slices.Backward(p.Entries) {
		since = e.Began()
		if e.AfterGap() || p.Gone(i) > 0 {
			break
		}
	}
	return since
}

// Began returns the time of the first attempt that the entry stands for.
func (e *Entry) Began() time.Time {
	if e.FirstFailure.IsZero() {
		return e.Time
	}
	return e.FirstFailure
}
