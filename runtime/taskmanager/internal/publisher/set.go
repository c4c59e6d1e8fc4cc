package publisher

import (
	"log/slog"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/snapshot"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Config describes the worker that a Set publishes for.
type Config struct {
	Tasks []int  // the worker's tasks
	Began uint64 // the manifest from which the attempt started
	// ShareBytes is the output size up to which all tasks share the first task's lanes, saving a
	// transaction per task. Larger outboxes are written in parallel.
	ShareBytes int
	Storage    checkpoint.Storage
	Tracing    *telemetry.Tracing
	Log        *slog.Logger
}

// Set manages a worker's lanes. It belongs to the worker's goroutine, except where noted.
type Set struct {
	config      Config
	publishers  []*Publisher // fixed after Recover
	spare       Lanes
	unpublished int  // committed outboxes for which Published has not been called
	shares      bool // the last output used the first task's lanes
}

// NewSet returns a Set without lanes; see Recover.
func NewSet(config Config) *Set { return &Set{config: config, spare: Lanes{}} }

// Publishers returns the publishers, which the caller must run.
func (s *Set) Publishers() []*Publisher { return s.publishers }

// Prepare assigns an epoch's output to lanes and starts sending it. It returns the lanes' state for
// the manifest, and what the next epoch must wait for.
func (s *Set) Prepare(e *snapshot.Epoch, job *functions.Job) ([]wire.LaneOutput, wire.Drain) {
	drain := s.chooseLanes(e, job)
	lanes := make([]wire.LaneOutput, 0, len(s.publishers))
	for _, p := range s.publishers {
		published, cookie := p.progress(e)
		lanes = append(lanes, wire.LaneOutput{
			ID: p.ID, Cluster: p.cluster.Key, Task: p.task, Cookie: cookie, Output: len(p.outbox(e)) > 0, Published: published,
			Carries: p.cluster.Carries, ClusterID: p.clusterID(),
		})
	}
	for _, p := range s.publishers {
		if outbox := p.outbox(e); len(outbox) > 0 {
			p.inbox.Put(publication{action: prepare, epoch: e.Trigger, number: e.Number, outbox: outbox})
		}
	}
	return lanes, drain
}

// chooseLanes decides whether an epoch shares lanes. Lanes do not wait for each other, so a task's
// output may change lanes only while nothing is unpublished. Order depends on that alone, not on
// the JobManager honouring the returned Drain.
func (s *Set) chooseLanes(e *snapshot.Epoch, job *functions.Job) wire.Drain {
	size := e.OutputBytes()
	if size == 0 {
		return wire.DrainNot
	}
	small := size <= s.config.ShareBytes
	if s.unpublished == 0 {
		s.shares = small
	}
	if s.shares {
		e.ShareLanes(s.config.Tasks[0])
	}
	switch {
	case small != s.shares && len(s.config.Tasks) > 1:
		return wire.DrainFirst
	case small && s.PacesEpochs(job):
		return wire.DrainUnlessAwaited
	}
	return wire.DrainNot
}

// PacesEpochs reports whether a job's next epoch waits for a small outbox to be published. Jobs
// with a fixed checkpoint interval do not. Any goroutine may call it.
func (s *Set) PacesEpochs(job *functions.Job) bool {
	return job.Checkpoints.Interval == 0 && s.config.ShareBytes > 0
}

// Publish releases the output of an epoch that was committed as manifest number.
func (s *Set) Publish(e *snapshot.Epoch, number uint64) {
	for _, p := range s.publishers {
		if outbox := p.outbox(e); len(outbox) > 0 {
			s.unpublished++
			p.put(&publication{epoch: e.Trigger, number: number, outbox: outbox, trace: e.Trace, links: p.links(e)})
		}
	}
}

// Discard aborts the transactions prepared for an aborted epoch.
func (s *Set) Discard(trigger uint64) {
	for _, p := range s.publishers {
		p.inbox.Put(publication{action: discard, epoch: trigger})
	}
}

// Published must be called once for each outbox that a Publisher reports as done.
func (s *Set) Published() { s.unpublished-- }

// Idle reports whether all committed output is published.
func (s *Set) Idle() bool { return s.unpublished == 0 }

// Progress returns, by lane, the epoch up to which everything is published.
func (s *Set) Progress() map[string]uint64 {
	progress := map[string]uint64{}
	for _, p := range s.publishers {
		progress[p.ID] = p.through()
	}
	return progress
}

// Stats returns each lane's backlog. Any goroutine may call it after Recover.
func (s *Set) Stats() (lanes []wire.Lane) {
	for _, p := range s.publishers {
		oldest, bytes := p.pending()
		lanes = append(lanes, wire.Lane{ID: p.ID, Pending: oldest, Bytes: bytes})
	}
	return lanes
}
