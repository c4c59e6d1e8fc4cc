package weir

import "strings"

// OperatorList declares a list that keys share: all functions of the job find it which declare it by this name, and all keys of one key group find the same:
//
//	var waiting = weir.OperatorList[Order]("waiting")
//
// It gathers what many keys bring, so that one of them can hand it on together. A call finds it as the call before has left it, whatever their keys. When the
// parallelism changes each list goes with its key group. Package weirtest has one key group.
func OperatorList[T any](name string) *ListState[T] {
	var other Codec[T] = jsonCodec[T]{} // as in Map, and not by a call: that would be too large to be inlined
	switch any(jsonCodec[T]{}).(type) {
	case jsonCodec[int64], jsonCodec[string], jsonCodec[[]byte]:
		other = nil
	}
	return newOperatorList(name, other)
}

func newOperatorList[T any](name string, other Codec[T]) *ListState[T] {
	l := newList(name, other)
	state := &registered.states[l.entries.slot-1]
	state.codec = "operator" + strings.TrimPrefix(state.codec, "list")
	return l
}
