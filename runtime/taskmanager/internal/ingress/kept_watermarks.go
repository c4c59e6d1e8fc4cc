package ingress

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// keptWatermarks lets a replay repeat the watermarks at which event-time timers and windows fired. They
// depend on when partitions were idle, so the records alone do not determine them.
type keptWatermarks struct {
	logged, replayed int64
	plan             *plan.Plan
	basis            []byte // see timeBasis
}

// timeBasis returns a hash of what decides the event times. The watermarks of another basis are not
// replayed, because they may be what the restore undoes.
func (rd *Reader) timeBasis() []byte {
	w, job := &rd.watermarks, rd.scope.Plan.Job
	if w.plan != rd.scope.Plan {
		text, _ := json.Marshal(job.Ingresses) // the job has arrived as JSON
		if slices.ContainsFunc(rd.scope.Plan.Functions, func(f plan.Function) bool { return f.Step }) {
			for i := range job.Modules {
				text = append(text, job.Modules[i].Digest...)
			}
		}
		sum := sha256.Sum256(text)
		w.plan, w.basis = rd.scope.Plan, sum[:8]
	}
	return w.basis
}

// KeepWatermark keeps the job's watermark. Call it before event-time timers fire.
func (rd *Reader) KeepWatermark() {
	if !rd.keeps() || !rd.clock.Enabled() {
		return
	}
	if at := rd.clock.Input(); at != rd.watermarks.logged && at != functions.EndOfTime {
		rd.watermarks.logged = at
		rd.keep(&inputlog.Entry{Kind: inputlog.Watermark, Message: functions.Message{Time: at, Value: rd.timeBasis()}})
	}
}

// advancesWatermark reports whether the replay needs an inputlog.Watermark. All tasks must agree, whenever
// they ask, because the job commits the lowest of their watermarks.
func (rd *Reader) advancesWatermark(e *inputlog.Entry) bool {
	held := rd.loadsAfterReplay() && slices.ContainsFunc(rd.Sources, func(in Source) bool { return in.held() })
	return rd.clock.Enabled() && !held && !rd.kept.unordered && e.Message.Time > rd.clock.Input() && bytes.Equal(e.Message.Value, rd.timeBasis())
}

// holdsWatermark reports whether the replay decides the watermark, instead of the sources.
func (rd *Reader) holdsWatermark() bool {
	k := &rd.kept
	lastRound := k.passed >= k.Entries && (len(k.pending) == 0 || k.pending[0].Time() < k.round.end)
	return k.holds && (k.Entries > 0 && !lastRound || rd.sourceAhead() != nil)
}
