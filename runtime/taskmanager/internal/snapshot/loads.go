package snapshot

import (
	"slices"

	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// FinishLoads ends the loads that the task has read, and for which the snapshot has no message. Call
// it after all messages in flight are recorded.
func (s *Snapshot) FinishLoads() {
	for i, load := range s.Loads {
		if load.Ingress == loading.Round && len(s.Queued)+len(queue.AppendRuns(nil, s.Recorded)) > 0 {
			s.Loads[i].Stage = checkpoint.LoadReading
		}
	}
	processing := func(load checkpoint.Load) bool {
		return load.Stage == checkpoint.LoadProcessing && load.Ingress != loading.Round
	}
	if !slices.ContainsFunc(s.Loads, processing) {
		return
	}
	marks := queue.LoadMarks(queue.AppendRuns(slices.Concat(s.Mailbox, s.Queued), s.Recorded))
	for i := range s.Loads {
		if load := &s.Loads[i]; processing(*load) && pending(load, marks) == 0 {
			load.Stage = checkpoint.LoadDone
		}
	}
}

// pending returns the amount of work that a load waits for, and adds it to that of a catch-up. A
// message has only one mark, so a replay or a catch-up also waits for the marks that take precedence.
func pending(load *checkpoint.Load, marks queue.Marks) int64 {
	if load.Ingress == loading.CatchUp {
		load.Remaining += marks.Total()
		return load.Remaining
	}
	if _, replay := loading.Replayed(*load); replay {
		return marks.Total() - marks[loading.CatchUp]
	}
	return marks[load.Ingress] + marks[loading.AnyIngress]
}
