package sim

import (
	"bytes"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// changeKeyGroups chooses the key groups for the move that is starting.
func (w *world) changeKeyGroups() {
	for before := w.plan.keyGroups; w.plan.has("regroups") && w.plan.keyGroups == before; {
		w.plan.keyGroups = pick(w.random, 4, 8, 16, 64)
	}
}

// predecessor returns last, or nil if m commits a rewrite. Its state must then be checked like
// that of a new job.
func predecessor(m, last *checkpoint.Manifest) *checkpoint.Manifest {
	if last != nil && (last.KeyGroups != m.KeyGroups || rewritten(m, last)) {
		return nil
	}
	return last
}

// checkTimerGroups checks that each delayed message is in the key group of its sender.
func (w *world) checkTimerGroups(m *checkpoint.Manifest, values map[stateKey][]byte) {
	for k, value := range values {
		var d delayed.Entry
		if k.state == functions.DelayedState && d.Parse([]byte(k.key), value) == nil && k.group != functions.GroupOf(functions.Hash(d.Message.SenderKey), m.KeyGroups) {
			w.violate("owners", "manifest %d has a delayed message outside its sender's key group", m.Number)
		}
	}
}

// noteTombstone allows the removal of a job's converted files. The JobManager deletes a new job by
// itself if its first attempt fails.
func (l *manifests) noteTombstone(content []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.world.plan.has("regroups") && l.latest != nil && bytes.Contains(content, []byte(`"deleted":true`)) && bytes.Contains(content, []byte(l.latest.UID)) {
		l.buried = l.latest.UID
	}
}
