package master

import (
	"slices"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/coordinator"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobstore"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
)

// refusers returns the keys of a version's destinations that may refuse committed records. See
// router.Refusal.
func refusers(s *jobstore.Store, version int) (keys []string) {
	if v := s.Record().Version(version); v != nil && v.Shadow == nil {
		for i := range v.Job.Egresses {
			if c := v.Job.Egresses[i].Cluster; !c.Kafka() {
				keys = append(keys, wire.ClusterKey(c))
			}
		}
	}
	return keys
}

// mayRefuse reports whether the version that ran last has such a destination.
func mayRefuse(s *jobstore.Store) bool { return len(refusers(s, s.Manifest().Version)) > 0 }

// finalRequest asks for the final checkpoint. A restart or a shutdown does not wait for refusals,
// if the next attempt has the same destinations and so collects them.
func (c *checkpointer) finalRequest() coordinator.Request {
	resumes := c.store.Record().Desired == lifecycle.WantRunning && (c.life.State() == lifecycle.Restarting || c.life.Draining())
	next := refusers(c.store, c.store.Record().Current)
	leaves := func(key string) bool { return !resumes || !slices.Contains(next, key) }
	return coordinator.Request{Final: true, Quiesce: slices.ContainsFunc(refusers(c.store, c.store.Manifest().Version), leaves)}
}

// warnOfRefusals records that a job is stopping at a checkpoint that may lack dead letters.
func (j *master) warnOfRefusals() {
	if m := j.store.Manifest(); mayRefuse(j.store) && m.LastEpoch() > 0 && (!m.Final || j.epochs.unquiesced) {
		j.epochs.unquiesced = false
		j.events.note(eventlog.LettersPending, "if a destination refused the job's last records, they have no dead letters yet; "+
			"weir resume "+j.name+" records them")
	}
}
