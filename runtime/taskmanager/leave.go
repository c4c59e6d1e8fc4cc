package taskmanager

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// defaultDrainTimeout is less than the 30 s after which most orchestrators kill a process.
	defaultDrainTimeout = 25 * time.Second
	// finalCheckpointTime is the end of the drain timeout, in which nothing waits for a replacement or
	// a warm-up any more.
	finalCheckpointTime = 10 * time.Second
	// freedTimes is how often the JobManager must report that no task will come, a heartbeat apart.
	// Slots that the ResourceManager granted before it knew of the shutdown may be in flight.
	freedTimes = 2
)

// shutdownStage is how far a TaskManager's shutdown has come. It only advances.
type shutdownStage int

const (
	stageServing shutdownStage = iota
	stageWaiting               // offers no slots, and keeps its tasks until the ResourceManager sends Depart
	stageLeaving               // asks the JobManager to move its tasks
)

// shutdown is the state of a graceful stop. The Manager's goroutine owns stage and freed.
type shutdown struct {
	deadline func() time.Time   // the first call starts the drain timeout
	requests chan shutdownStage // holds one of each
	stage    shutdownStage
	freed    int // Free messages since there was a task here

	handedOver, left context.Context // end HandOver and Drain
	endHandOver, end func()
}

func newShutdown(timeout time.Duration) *shutdown {
	s := &shutdown{requests: make(chan shutdownStage, 2)}
	s.deadline = sync.OnceValue(func() time.Time { return time.Now().Add(cmp.Or(timeout, defaultDrainTimeout)) })
	s.left, s.end = context.WithCancel(context.Background())
	s.handedOver, s.endHandOver = context.WithCancel(s.left)
	return s
}

// await requests a stage, and reports whether done ends before ctx and the drain timeout.
func (s *shutdown) await(ctx context.Context, stage shutdownStage, done context.Context) bool {
	ctx, cancel := context.WithDeadline(ctx, s.deadline())
	defer cancel()
	s.requests <- stage
	select {
	case <-done.Done():
	case <-ctx.Done():
	}
	return done.Err() != nil
}

// HandOver begins a shutdown. If the cluster has a driver, the tasks keep running until they fit on
// other TaskManagers, which are started if necessary, and HandOver returns after they have moved. It
// returns at once if no replacement can come. Call it at most once, while Run and the listeners are
// still serving, and then call Drain.
func (m *Manager) HandOver(ctx context.Context) {
	m.shutdown.await(ctx, stageWaiting, m.shutdown.handedOver)
}

// Drain has the JobManager move the tasks to other TaskManagers after a final checkpoint, and waits
// until none is left or Config.DrainTimeout has passed. Call it once, while Run is still serving.
func (m *Manager) Drain(ctx context.Context) error {
	if !m.shutdown.await(ctx, stageLeaving, m.shutdown.left) {
		m.log.Warn("timed out moving tasks to other TaskManagers; the remaining tasks will resume from their last checkpoint without data loss",
			"limit", cmp.Or(m.config.DrainTimeout, defaultDrainTimeout))
	}
	return nil
}

// enterShutdown advances to a stage, and notifies the ResourceManager and the JobManager.
func (m *Manager) enterShutdown(stage shutdownStage) {
	m.shutdown.stage = max(m.shutdown.stage, stage)
	m.offer()
	m.sayLeave()
}

// depart handles the ResourceManager's response to a shutdown.
func (m *Manager) depart(d *wire.Depart) {
	switch {
	case m.shutdown.stage != stageWaiting:
	case d.Room:
		m.enterShutdown(stageLeaving)
	default:
		m.shutdown.endHandOver()
	}
}

// sayLeave continues a shutdown at each heartbeat. Leave is repeated because a job that is about to
// change does not move at once.
func (m *Manager) sayLeave() {
	s := m.shutdown
	if s.stage == stageServing {
		return
	}
	within := time.Until(s.deadline()) - finalCheckpointTime
	if s.stage == stageWaiting && within <= 0 {
		s.stage = stageLeaving
		s.endHandOver()
	}
	if s.stage == stageLeaving {
		m.toJobManager(&wire.Leave{Within: max(within, time.Millisecond)})
		m.sayLeft()
	} else if len(m.deployments) == 0 || !m.expectsDepart() {
		s.endHandOver()
	}
}

// expectsDepart reports whether a ResourceManager may respond to the shutdown. Without a leader, the
// next one may: a node drain often evicts the leader and a TaskManager together.
func (m *Manager) expectsDepart() bool {
	leader, connected := m.Leader()
	return !connected || m.endpoint.Supports(leader, wire.FeatureDeparture) &&
		m.endpoint.Supports(m.leader.Load().resourceManager, wire.FeatureDeparture)
}

// sayLeft ends Drain if no task is left and none will come.
func (m *Manager) sayLeft() {
	s := m.shutdown
	if len(m.deployments) > 0 {
		s.freed = 0
		return
	}
	if _, connected := m.Leader(); s.stage == stageLeaving && (!connected || s.freed >= freedTimes) {
		s.end()
	}
}
