package functions

import (
	"strconv"
	"strings"
)

// A broadcast state is a map that the functions of a job share. Each key group has a copy, at an address of its own: the state of a copy is kept, moved
// and restored as that of any address is. A change is a message of KindChange to the first copy, which passes it on to the others, so that all of them
// go through the same changes in the same order.
//
// Its type is broadcast[KEY]VALUE, as of a map.
//
// An operator list, of type operator[VALUE], is a list that the keys of a key group share. It is at the same address, and nobody copies it.

const (
	broadcastType = "broadcast["
	operatorType  = "operator["
)

// A broadcast state is there once for each key group. Its keys and values have at most maxBroadcastBytes together, and all copies maxCopiesBytes, which is as
// much in a usual job.
const (
	maxBroadcastBytes = 1 << 20
	maxCopiesBytes    = 128 << 20
)

// BroadcastLimit is how many bytes the keys and values of a broadcast state may have in a job with so many key groups.
func BroadcastLimit(groups int) int { return min(maxBroadcastBytes, maxCopiesBytes/groups) }

// everyone is whose state a broadcast one is in a dictionary, and operators whose an operator list is: no function has these names.
var (
	everyone  = TypeName{Namespace: "weir", Name: "broadcast"}
	operators = TypeName{Namespace: "weir", Name: "operator"}
)

// Broadcast tells whether a state is a broadcast one.
func (s *StateSpec) Broadcast() bool { return Broadcast(s.Type) }

// Broadcast is the same for a state's type.
func Broadcast(kind string) bool { return strings.HasPrefix(kind, broadcastType) }

// Shared tells whether keys share a state: it is a broadcast one, or an operator list.
func (s *StateSpec) Shared() bool { return Shared(s.Type) }

// Shared is the same for a state's type.
func Shared(kind string) bool { return Broadcast(kind) || strings.HasPrefix(kind, operatorType) }

// Owner is whose state it is that a function declares: its own, or one that all functions of the job share.
func (s *StateSpec) Owner(function TypeName) TypeName {
	switch {
	case s.Broadcast():
		return everyone
	case s.Shared():
		return operators
	}
	return function
}

// Broadcast tells whether it is the key of a broadcast state.
func (k StateKey) Broadcast() bool { return k.Function == everyone }

// Shared tells whether it is the key of a state that keys share.
func (k StateKey) Shared() bool { return k.Broadcast() || k.Function == operators }

// CopyKeys are the keys of the addresses at which the states are that the keys of a key group share, by key group: for each the first number that falls into it.
// Checkpoints have state there, so it stays as it is.
func CopyKeys(groups int) [][]byte {
	keys := make([][]byte, groups)
	for n, missing := 0, groups; missing > 0; n++ {
		key := strconv.AppendInt(nil, int64(n), 10)
		if at := &keys[GroupOf(Hash(key), groups)]; *at == nil {
			*at = key
			missing--
		}
	}
	return keys
}

// checkShared checks that functions which share a state agree upon it.
func (j *Job) checkShared(f *findings) {
	type declared struct {
		kind string
		by   TypeName
	}
	first := map[StateKey]declared{}
	for i := range j.Modules {
		for _, spec := range j.Modules[i].Description.Functions {
			if (StateKey{Function: spec.Type}).Shared() {
				f.add("modules["+strconv.Itoa(i)+"]", "rename the function", "%s is reserved for shared state and cannot name a function", spec.Type)
			}
			for _, state := range spec.States {
				if !state.Shared() {
					continue
				}
				key := StateKey{state.Owner(spec.Type), state.Name}
				before, known := first[key]
				if !known {
					first[key] = declared{state.Type, spec.Type}
				} else if before.kind != state.Type {
					f.add("modules["+strconv.Itoa(i)+"]", "the whole job shares this state; use the same type in both, or rename one",
						"state %q is %s in function %s, but %s in function %s", state.Name, before.kind, before.by, state.Type, spec.Type)
				}
			}
		}
	}
}
