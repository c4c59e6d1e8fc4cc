package weir

import "strings"

// OperatorList declares a list shared by all keys of a key group, and by all functions of the job
// that declare this name:
//
//	var waiting = weir.OperatorList[Order]("waiting")
//
// Use it to batch items across keys. Each invocation sees the changes of the previous one. When the
// job is rescaled, each list moves with its key group. Package weirtest has a single key group.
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
