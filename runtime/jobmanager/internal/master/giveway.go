package master

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/points"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// giveWay deletes expendable restore points after the job has grown beyond its namespace's storage
// quota. Its tasks already count those bytes as room (see wire.Share.Spare), so they do not stop.
func (j *master) giveWay(ctx context.Context) error {
	s, k, r, m := j.epochs.stored, j.keeper, j.store.Record(), j.store.Manifest()
	if !s.grown || s.measured != r.Sequence || s.counted != m {
		return nil
	}
	namespace := j.store.Version().Job.Namespace
	excess := j.env.Quotas.Excess(namespace) - s.unneeded
	if excess <= 0 || s.spare == 0 {
		s.grown = false
		return nil
	}
	if j.pointFolder.folding { // a fold may make the room
		return nil
	}
	if k.writing || r.NextUnkept(m) != nil || !j.gate.allows(lifecycle.OpUpkeep) || !j.alarm.reached(k.notBefore) {
		return nil
	}
	before := r.Points // a save changes r
	kept := points.Shed(r, excess, func(some []registry.Point) int64 {
		return s.filesOf(some).onlyBeside(m) + s.inputFor(some)
	})
	// One point goes at a time, because a fold of the others may then make enough room.
	oldest := slices.IndexFunc(before, func(p registry.Point) bool {
		return !slices.ContainsFunc(kept, func(other registry.Point) bool { return other.Checkpoint == p.Checkpoint })
	})
	if oldest < 0 {
		s.grown = false
		return nil
	}
	if err := k.savePoints(ctx, func(r *registry.Record) { r.Points = slices.Delete(slices.Clone(before), oldest, oldest+1) }); err != nil {
		return k.retryPoints(err)
	}
	j.events.note(eventlog.PointDeleted, fmt.Sprintf("%d: the job needed its room in the storage quota of namespace %s", before[oldest].Checkpoint, namespace))
	s.count(ctx)
	return nil
}
