package weir

import (
	"encoding/binary"
	"iter"
)

// ListState is a named list of a key. It grows at its end and is taken away from its beginning, and only the entries that a call touches are
// read and written, however many there are; all else is as with a Value.
type ListState[T any] struct{ entries *MapState[int64, T] }

// List declares a state that holds a list:
//
//	var visits = weir.List[string]("visits")
//
// Values are numbers, text, bytes, or anything else as JSON.
func List[T any](name string) *ListState[T] {
	// Small enough to be inlined, for the reason that Handle has.
	var other Codec[T] = jsonCodec[T]{}
	switch any(jsonCodec[T]{}).(type) {
	case jsonCodec[int64], jsonCodec[string], jsonCodec[[]byte]:
		other = nil
	}
	return newList(name, other)
}

// newList is not inlined, so that List is.
//
//go:noinline
func newList[T any](name string, other Codec[T]) *ListState[T] {
	return &ListState[T]{newEntries[int64](name, "list[", "]", other)}
}

// Append puts v behind all others when the invocation succeeds. It reads no entry, or the first when entries expire.
func (l *ListState[T]) Append(c *Call, v T) { l.entries.put(c, nil, v) }

// Len is how many entries there are as this invocation sees it.
func (l *ListState[T]) Len(c *Call) int {
	b, ok := c.entry(c.mapped(l.entries.slot), nil)
	if !ok {
		return 0
	}
	return int(binary.LittleEndian.Uint64(b))
}

// Get is the entry at a place, from 0 on; T's zero value when there is none.
func (l *ListState[T]) Get(c *Call, i int) T { return l.entries.Get(c, int64(i)) }

// All walks the list from its beginning. What is appended meanwhile may come too; Drop in the middle of it makes it leave entries out.
func (l *ListState[T]) All(c *Call) iter.Seq2[int, T] {
	return func(yield func(int, T) bool) {
		for i, v := range l.entries.All(c) {
			if !yield(int(i), v) {
				return
			}
		}
	}
}

// Drop takes the first n entries away when the invocation succeeds, or all when there are fewer: what is behind them moves up.
func (l *ListState[T]) Drop(c *Call, n int) {
	index := c.mapped(l.entries.slot)
	for range min(n, l.Len(c)) {
		c.deleteEntry(index, nil)
	}
}

// Clear takes all entries away when the invocation succeeds.
func (l *ListState[T]) Clear(c *Call) { l.Drop(c, l.Len(c)) }

// Name is the name under which the state was declared.
func (l *ListState[T]) Name() string { return l.entries.Name() }

// ParseEntry reads an entry in bytes, as package weirtest finds it.
func (l *ListState[T]) ParseEntry(value []byte) T { return l.entries.parse(value) }

func (l *ListState[T]) position() int { return l.entries.position() }
