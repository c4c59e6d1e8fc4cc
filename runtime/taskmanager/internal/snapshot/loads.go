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
	for i, load := range s.Loads {
		if _, replay := loading.Replayed(load); replay && len(marks) > 0 {
			continue // a message has only one mark, which may be that of initial data
		}
		if processing(load) && !slices.Contains(marks, load.Ingress) && !slices.Contains(marks, loading.AnyIngress) {
			s.Loads[i].Stage = checkpoint.LoadDone
		}
	}
}
