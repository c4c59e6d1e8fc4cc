package taskmanager

import (
	"cmp"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// Roles of the process that leads. Their endpoints have the number of its leadership, but for a ResourceManager in a process of its own.
const (
	jobManager      = "jobmanager"
	resourceManager = "resourcemanager"
)

// leaderGrace is how long tasks go on without a JobManager, committing nothing: several times what a takeover takes, and so
// short that what they hold back for the commit point stays bounded.
const leaderGrace = 30 * time.Second

// leader is whom a TaskManager listens to. It is immutable.
type leader struct {
	number          uint64
	jobManager      string
	resourceManager string
	followed        time.Time
}

func (m *Manager) newLeader(number uint64) *leader {
	return &leader{
		number: number, jobManager: wire.LeaderName(jobManager, number), followed: time.Now(),
		resourceManager: cmp.Or(m.config.Resources, wire.LeaderName(resourceManager, number)),
	}
}

// toJobManager sends a message to the JobManager that leads, if one is known; any goroutine may call it. What is lost with a
// leader is told anew to the next one, by Running and Adopted.
func (m *Manager) toJobManager(message wire.Message) {
	if l := m.leader.Load(); l != nil {
		m.endpoint.Send(l.jobManager, message)
	}
}

// Leader is the endpoint of the JobManager that this TaskManager listens to, and whether it can be reached.
func (m *Manager) Leader() (endpoint string, connected bool) {
	l := m.leader.Load()
	if l == nil {
		return "", false
	}
	if m.config.Host == nil {
		return l.jobManager, true
	}
	_, connected = m.config.Host.Peer(l.jobManager)
	return l.jobManager, connected
}

// here takes notice of a process that can be reached.
func (m *Manager) here(endpoint string) {
	role, number := wire.ParseLeader(endpoint)
	current := m.leader.Load()
	switch {
	case role == jobManager && current != nil && number < current.number:
		m.log.Warn("ignoring a JobManager that a newer leader has replaced", "leadership", number, "followed", current.number)
	case current != nil && endpoint == current.resourceManager:
		m.offer()
	case role == jobManager && (current == nil || number >= current.number):
		m.follow(number)
	}
}

// follow listens to a JobManager that can be reached: to none with a smaller number from then on. It is told what runs here.
func (m *Manager) follow(number uint64) {
	if current := m.leader.Load(); current == nil || current.number != number {
		if current != nil && m.endpoint.Supports(current.jobManager, wire.FeatureHealth) { // it may be unable to read the storage
			m.endpoint.Send(current.jobManager, &wire.Ping{Leader: number})
		}
		m.leader.Store(m.newLeader(number))
		m.log.Info("following a new JobManager leader", "leadership", number)
		for job := range m.standbys { // it knows of none
			m.dropStandby(job)
		}
	}
	m.spare.leaderChanged()
	m.leaderless, m.shutdown.freed = time.Time{}, 0
	m.unshared.Store(nil) // its job may have been deleted meanwhile
	m.offer()
	for attempt, dep := range m.deployments {
		switch {
		case dep.halting, dep.orphaned:
		case dep.worker.gateway.running.Load() == nil: // it restores, and would be heard only then
			m.toJobManager(&wire.Running{Attempt: attempt})
		default:
			dep.worker.control.Put(introduction{}) // behind what the leader before has said
		}
	}
	m.sayLeave()
	for _, failed := range m.failures { // what was on its way to the one before is lost; what it has dealt with is stale
		m.toJobManager(failed)
	}
}

// gone takes notice of a process that cannot be reached any more. Without a JobManager the attempts go on, and commit nothing,
// until one leads that takes them over. In a process that is a cluster by itself, where leaders have no number, none will.
func (m *Manager) gone(endpoint, cause string) {
	m.front.lost(endpoint)
	l := m.leader.Load()
	if l == nil || endpoint != l.jobManager {
		return
	}
	m.spare.leaderChanged()
	m.leaderless, m.lossOf = time.Now(), cause
	m.offer()
	if l.number == 0 {
		m.orphan()
		return
	}
	m.log.Warn("lost the JobManager; tasks continue without checkpoints until a leader is available", "err", cause, "limit", leaderGrace)
}

// endGrace ends all attempts when there was no JobManager for too long.
func (m *Manager) endGrace(now time.Time) {
	if !m.leaderless.IsZero() && now.Sub(m.leaderless) > leaderGrace {
		m.orphan()
	}
}

// orphan ends all attempts: whatever comes next of the JobManager begins attempts of its own.
func (m *Manager) orphan() {
	for _, dep := range m.deployments {
		if !dep.orphaned {
			dep.worker.log.Warn("attempt ended because the JobManager is unreachable", "err", m.lossOf)
			dep.orphaned = true
			dep.cancel()
		}
	}
}
