package sim

import (
	"encoding/binary"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// reading is what a client was told of the count of a source.
type reading struct {
	source    uint16
	committed int // when it asked
	shown     int
}

// read makes a client that reads the count of a source once, through the JobManager. A count only grows, and takes effect with its commit: so reads are
// linearizable when each shows no less than was committed when it began, and no more than when it ended.
func (w *world) read() {
	r := reading{source: uint16(w.random.IntN(w.plan.sources))}
	r.committed = w.manifests.counted[r.source]
	w.scheduler.note("read source %d", r.source)
	leader := w.front.Load().leader.Load()
	w.clients.Go(func() {
		view, err := leader.jobs.State(leader.ctx, jobName, typeName(workload.Source), workload.SourceKey(r.source), jobmanager.StateRead{State: "count"})
		switch {
		case err == nil:
			r.shown = int(binary.LittleEndian.Uint64(view.States[0].Stored))
		case !isKind(err, "unknown-key"):
			return // it is told nothing
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.readings = append(w.readings, r)
	})
}

// judgeReadings checks the reads that have ended in the last step.
func (w *world) judgeReadings() {
	w.mu.Lock()
	readings := w.readings
	w.readings = nil
	w.mu.Unlock()
	for _, r := range readings {
		w.reach("read")
		if now := w.manifests.counted[r.source]; r.shown < r.committed || r.shown > now {
			w.violate("reads", "source %d is said to have counted %d: %d were committed before the read, and %d behind it", r.source, r.shown, r.committed, now)
		}
	}
}

func typeName(text string) functions.TypeName {
	name, err := functions.ParseTypeName(text)
	if err != nil {
		panic("sim: " + err.Error())
	}
	return name
}
