package weir

import "iter"

// UnionListState is a list of which each key gives a part, and every key finds all.
type UnionListState[T any] struct{ parts *MapState[string, []T] }

// UnionList declares one; all functions of the job share it which declare it by this name:
//
//	var cursors = weir.UnionList[Cursor]("cursors")
//
// It is a Broadcast state with an entry for each key that gives something, as a JSON array. So a part is found some time after the invocation that
// has set it, also by its own key, whatever becomes of the parallelism; all parts have 1 MiB at most, and a key that gives one 255 bytes.
func UnionList[T any](name string) *UnionListState[T] {
	return &UnionListState[T]{Broadcast[string, []T](name)}
}

// Set makes values the part of this invocation's key when it succeeds, in place of what that key has given before, in whatever function. Without
// values the key has no part.
func (l *UnionListState[T]) Set(c *Call, values ...T) {
	if len(values) == 0 {
		l.parts.Delete(c, c.Key())
		return
	}
	l.parts.Set(c, c.Key(), values)
}

// All walks the values of all parts, each with the key that has given it, in the order of these keys.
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

// Name is the name under which the state was declared.
func (l *UnionListState[T]) Name() string { return l.parts.Name() }

// ParseEntry reads a part in bytes, as package weirtest finds it.
func (l *UnionListState[T]) ParseEntry(key, value []byte) (string, []T) {
	return l.parts.ParseEntry(key, value)
}

func (l *UnionListState[T]) position() int { return l.parts.position() }
