package ordered

import (
	"bytes"
	"cmp"

	"github.com/weir-run/weir/functions"
)

// item is the alarm of a waiting message or a timer, with its place among those of its key.
type item struct {
	due    int64
	number uint64 // orders the items of one rank by arrival
	name   []byte // the key of its entry
	rank   []byte // orders the items of one time
	size   int    // of its entry
}

func (a *item) compare(b *item) int {
	if a.due != b.due {
		return cmp.Compare(a.due, b.due)
	}
	return cmp.Or(bytes.Compare(a.rank, b.rank), cmp.Compare(a.number, b.number))
}

// line is a heap of the items of one key. Keys with the same hash share a line, which keeps the order
// of each.
type line struct {
	hash  uint64
	group functions.KeyGroup
	items []*item
}

func (l *line) Len() int           { return len(l.items) }
func (l *line) Less(i, j int) bool { return l.items[i].compare(l.items[j]) < 0 }
func (l *line) Swap(i, j int)      { l.items[i], l.items[j] = l.items[j], l.items[i] }
func (l *line) Push(x any)         { l.items = append(l.items, x.(*item)) }

func (l *line) Pop() any {
	last := l.items[len(l.items)-1]
	l.items = l.items[:len(l.items)-1]
	return last
}

// pool reuses values with their buffers, so that a message needs no allocation.
type pool[T any] []*T

func (p *pool[T]) get() *T {
	if len(*p) == 0 {
		return new(T)
	}
	last := (*p)[len(*p)-1]
	*p = (*p)[:len(*p)-1]
	return last
}

func (p *pool[T]) put(value *T) {
	if len(*p) < 2*lookahead {
		*p = append(*p, value)
	}
}
