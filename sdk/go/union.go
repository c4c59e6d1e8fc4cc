package weir

import "iter"

// UnionListState is a list to which each key contributes a part, and which every key can read
// whole.
type UnionListState[T any] struct{ parts *MapState[string, []T] }

// UnionList declares a union list, shared by all functions of the job that declare this name:
//
//	var cursors = weir.UnionList[Cursor]("cursors")
//
// It is a [Broadcast] state with one JSON array per contributing key, so it is unaffected by
// rescaling, and changes become visible asynchronously, even to the writer. The parts are limited
// to 1 MiB in total, and a contributing key to 255 bytes.
func UnionList[T any](name string) *UnionListState[T] {
	return &UnionListState[T]{Broadcast[string, []T](name)}
}

// Set replaces the current key's part if the invocation succeeds, even if another function wrote
// it. Passing no values removes the part.
func (l *UnionListState[T]) Set(c *Call, values ...T) {
	if len(values) == 0 {
		l.parts.Delete(c, c.Key())
		return
	}
	l.parts.Set(c, c.Key(), values)
}

// All iterates over all values, each with the key that contributed it, in key order.
func (l *UnionListState[T]) All(c *Call) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for key, part := range l.parts.All(c) {
			for _, v := range part {
				if !yield(key, v) {
					return
				}
			}
		}
	}
}

// Name returns the state's declared name.
func (l *UnionListState[T]) Name() string { return l.parts.Name() }

// ParseEntry decodes a stored entry. Package weirtest uses it.
func (l *UnionListState[T]) ParseEntry(key, value []byte) (string, []T) {
	return l.parts.ParseEntry(key, value)
}

func (l *UnionListState[T]) position() int { return l.parts.position() }
