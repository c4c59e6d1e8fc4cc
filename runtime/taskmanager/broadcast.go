package taskmanager

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/sdk/abi"
)

// askedChange is what a message asks to be changed in a broadcast state.
type askedChange struct {
	group, message int
	value          []byte // see appendChange
}

// ask notes a change of a broadcast state, which nobody sees before it has come to a copy. Whether there is room is told by the copies of this task: what is
// on its way to them comes on top.
func (m *Maps) ask(group, message int, state uint16, key, value []byte, present bool) int {
	size := writeRoom + len(key) + len(value)
	if m.size+size > maxMapWrites {
		return m.overflow()
	}
	entry := string(binary.LittleEndian.AppendUint16(nil, state)) + string(key)
	before, asked := m.sizes[entry]
	if !asked {
		if old, known := m.get(group, state, key); known {
			before = len(key) + len(old)
		}
	}
	after := 0
	if present {
		after = len(key) + len(value)
	}
	from, to := m.task.scope.Range()
	kept := int(m.task.state.State(state|functions.MapEntries).Bytes) / (to - from)
	if grows := after - before; grows > 0 && kept+m.grown+grows > functions.BroadcastLimit(m.task.scope.Groups) {
		return abi.MapShared
	}
	if m.sizes == nil {
		m.sizes = map[string]int{}
	}
	m.sizes[entry] = after
	m.grown += after - before
	m.size += size
	m.asked = append(m.asked, askedChange{group, message, keyed.AppendChange(nil, state, key, value, present)})
	return 0
}

// broadcast sends what the first done messages of a group have asked for to the first copy.
func (m *Maps) broadcast(group, done int) {
	for _, c := range m.asked {
		if c.group == group && c.message < done {
			m.task.broadcast.Submit(c.value)
		}
	}
}
