package taskmanager

import (
	"encoding/binary"

	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

// give has an aggregate take another number in, or deletes it.
func (m *Maps) give(group, message int, s *plan.Collection, value []byte, present bool) int {
	w := mapWrite{group: group, message: message, state: s.State, present: present, hash: m.batch.Groups[group].Hash, name: m.address(group)}
	if present {
		if len(value) != 8 {
			return abi.MapValue
		}
		n := int64(binary.LittleEndian.Uint64(value))
		old, _ := m.look(group, s.State, w.hash, w.name)
		m.measure = binary.LittleEndian.AppendUint64(m.measure[:0], uint64(abi.Aggregate(s.Aggregate, old, n)))
		function := &m.task.scope.Plan.Functions[m.batch.Groups[group].Target]
		w.value, w.expires = m.measure, function.Lifetimes.Expiry(function.Inline+s.At, m.task.scope.Now)
	}
	return m.put(&w)
}
