package weir

import (
	"errors"
	"strings"
)

// Broadcast declares a map shared by all keys and all functions of the job that declare this name:
//
//	var rules = weir.Broadcast[string, Rule]("rules")
//
// Any function may change it. Changes become visible asynchronously after the invocation succeeds,
// even to the writer, and all keys see them in the same order. Each key group holds a copy, so the
// map is limited to 1 MiB (less with more than 128 key groups).
func Broadcast[K MapKey, V any](name string) *MapState[K, V] {
	var other Codec[V] = jsonCodec[V]{} // as in Map, and not by a call: that would be too large to be inlined
	switch any(jsonCodec[V]{}).(type) {
	case jsonCodec[int64], jsonCodec[string], jsonCodec[[]byte]:
		other = nil
	}
	return newBroadcast[K](name, other)
}

func newBroadcast[K MapKey, V any](name string, other Codec[V]) *MapState[K, V] {
	m := newMap[K](name, other)
	m.waits = false
	state := &registered.states[m.slot-1]
	state.codec = "broadcast" + strings.TrimPrefix(state.codec, "map")
	return m
}

var errMapShared = errors.New("a broadcast state is full: keys and values are limited to 1 MiB in total (less with more than 128 key groups); delete unused entries")
