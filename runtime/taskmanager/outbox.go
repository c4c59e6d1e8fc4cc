package taskmanager

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/monitor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

const (
	// littleBytes is up to how many bytes of an epoch's output one lane takes for all tasks of a worker: in proportion to a larger
	// outbox a transaction of its own costs little, and lanes write side by side (decision 071).
	littleBytes = 512 << 10
	// apartShare times as much is the output from which on an epoch's changes have a file of their own. It costs two syncs more, and spares the
	// join that would have to part them from the output to free its room: a twentieth of scenario throughput (decision 072).
	apartShare = 4
)

// chooseLanes decides whether the output of an epoch shares the lanes of the first task, and what the next epoch is to wait for. Lanes do not wait for
// one another, so a task's output changes its lane only while none owes anything: its order rests on that alone, whatever the JobManager makes of the answer.
func (w *worker) chooseLanes(e *snapshot.Epoch) wire.Drain {
	size := e.OutputBytes()
	if size == 0 {
		return wire.DrainNot
	}
	little := size <= w.config.LittleBytes
	if w.unpublished == 0 || planted.Is(planted.LaneChangedWhileOwing) {
		w.shares = little
	}
	if w.shares {
		e.ShareLanes(w.local[0].scope.ID)
	}
	switch {
	case little != w.shares && len(w.local) > 1:
		return wire.DrainFirst
	case little && w.drainsLittle(w.program):
		return wire.DrainUnlessAwaited
	}
	return wire.DrainNot
}

// drainsLittle says that epochs of a version wait for little output before them: those with a fixed interval keep to that.
func (w *worker) drainsLittle(p *plan.Plan) bool {
	return p.Job.Checkpoints.Interval == 0 && w.config.LittleBytes > 0
}

func (w *worker) laneOutputs(e *snapshot.Epoch) []wire.LaneOutput {
	outputs := make([]wire.LaneOutput, 0, len(w.publishers))
	for _, p := range w.publishers {
		published := p.through() // before the cookie, which may then know of more outboxes but not of fewer
		outputs = append(outputs, wire.LaneOutput{
			ID: p.id, Cluster: p.cluster.Key, Task: p.task, Cookie: p.lane.Cookie(), Output: len(w.outbox(e, p)) > 0, Published: published,
		})
	}
	return outputs
}

// outbox is what an epoch holds for a lane, failed epochs before it included, in the order in which writeOutboxes has it.
func (w *worker) outbox(e *snapshot.Epoch, p *publisher) [][]byte {
	var outbox [][]byte
	for s := range e.All {
		if e.Carrier(s) != p.task {
			continue
		}
		for cluster, chunks := range s.Output.Outboxes {
			if w.program.Clusters[cluster] == p.cluster {
				outbox = append(outbox, chunks...)
			}
		}
	}
	return outbox
}

// links are the sampled invocations that wrote to an epoch's outbox for a lane.
func (w *worker) links(e *snapshot.Epoch, p *publisher) (links []functions.Trace) {
	for s := range e.All {
		if e.Carrier(s) == p.task {
			links = append(links, s.Links...)
		}
	}
	return links[:min(len(links), monitor.MaxLinks)]
}
