package weir

import (
	"errors"
	"strings"
)

// Broadcast declares a map that all functions of the job share which declare it by this name, whatever key they are called for:
//
//	var rules = weir.Broadcast[string, Rule]("rules")
//
// Any of them may change it. A change is found some time after the invocation has succeeded, also by that function, and every key goes through all changes
// in the same order. The platform holds a copy for each key group of the job, so a broadcast state has at most 1 MiB.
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
