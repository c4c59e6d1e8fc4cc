package collections

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/sdk/abi"
)

// broadcastWrites buffers one call's changes to broadcast state.
type broadcastWrites struct {
	changes []broadcastChange
	sizes   map[string]int // size of each entry after the changes, by state and key
	grown   int            // net growth in bytes
}

// broadcastChange is one message's change to broadcast state.
type broadcastChange struct {
	group, message int
	value          []byte // see keyed.AppendChange
}

// writeBroadcast buffers a change, which is invisible until it reaches a replica. The size limit is
// checked against this task's replicas, so changes in flight can exceed it.
func (m *Maps) writeBroadcast(group, message int, state uint16, key, value []byte, present bool) int {
	size := writeRoom + len(key) + len(value)
	if m.size+size > maxMapWrites {
		return m.overflow()
	}
	entry := string(binary.LittleEndian.AppendUint16(nil, state)) + string(key)
	before, asked := m.shared.sizes[entry]
	if !asked {
		if old, known := m.get(group, state, key); known {
			before = len(key) + len(old)
		}
	}
	after := 0
	if present {
		after = len(key) + len(value)
	}
	from, to := m.scope.Range()
	kept := int(m.state.State(state|functions.MapEntries).Bytes) / (to - from)
	if grows := after - before; grows > 0 && kept+m.shared.grown+grows > functions.BroadcastLimit(m.scope.Groups) {
		return abi.MapShared
	}
	if m.shared.sizes == nil {
		m.shared.sizes = map[string]int{}
	}
	m.shared.sizes[entry] = after
	m.shared.grown += after - before
	m.size += size
	m.shared.changes = append(m.shared.changes, broadcastChange{group, message, keyed.AppendChange(nil, state, key, value, present)})
	return 0
}
