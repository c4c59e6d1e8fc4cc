package taskmanager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
)

// haltGrace is how long a halted attempt may keep sending committed at-most-once records.
const haltGrace = 2 * time.Second

// onceOutput is a worker's committed at-most-once output. No checkpoint holds these records and no
// recovery replays their input, so only this worker can send them.
type onceOutput struct {
	used    bool // the job has an at-most-once egress; never changes
	pending inFlight
	halt    context.CancelFunc // ends the attempt once nothing is pending; belongs to the worker's goroutine
}

// haltWhenSent asks a worker to end its attempt after its at-most-once output is acknowledged.
type haltWhenSent context.CancelFunc

func usesAtMostOnce(job *functions.Job) bool {
	return slices.ContainsFunc(job.Egresses, func(e functions.Egress) bool { return e.Delivery == functions.AtMostOnce })
}

// sendOnce sends the at-most-once records of a committed epoch, and of the aborted ones before it.
func (w *worker) sendOnce(e *snapshot.Epoch) {
	for s := range e.All {
		for cluster, chunks := range s.Output.Once {
			for _, chunk := range chunks {
				w.sendChunkOnce(w.taskAt(s.Task), cluster, chunk)
			}
		}
	}
}

func (w *worker) sendChunkOnce(t *task, cluster int, chunk []byte) {
	w.once.pending.add()
	w.versions.current.Clusters[cluster].Egress.(router.OnceSender).SendOnce(chunk, func(dropped int, cause error) {
		if dropped > 0 {
			t.scope.Log.Warn("at-most-once records were dropped without an acknowledgement", "warning", "output-dropped", "records", dropped, "err", cause)
			w.send(&wire.Dropped{Attempt: w.attempt, Records: dropped, Cause: fmt.Sprint(cause)})
		}
		if errors.Is(cause, router.ErrAuth) || errors.Is(cause, router.ErrUnknownTopic) { // all further output would be lost too
			w.fail(plan.Fatal(fmt.Errorf("send at-most-once output: %w", cause)))
		}
		t.commands.Put(command{sentOnce: len(chunk)})
		output.Recycle([][]byte{chunk})
		if w.once.pending.done() {
			w.events.Put(w.onceSent)
		}
	})
}

// onceSent continues a halt or a stop that waits for at-most-once output.
func (w *worker) onceSent() {
	switch {
	case w.closing || !w.once.pending.empty():
	case w.once.halt != nil:
		w.once.halt()
	default:
		w.reportFinished()
	}
}

// halt ends the attempt by calling cancel. A cancelled job, or a failure in another TaskManager, is
// no reason to lose records, so the commits that preceded the halt are sent first.
func (w *worker) halt(cancel context.CancelFunc) {
	if !w.once.used || w.gateway.running.Load() == nil {
		cancel()
		return
	}
	time.AfterFunc(haltGrace, cancel)
	w.control.Put(haltWhenSent(cancel))
}
