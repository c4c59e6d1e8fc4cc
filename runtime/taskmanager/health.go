package taskmanager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// verdictLifetime is how long a wire.Verdict holds. It covers a change of the leader.
const verdictLifetime = 10 * time.Second

// Fault is a dependency that works for other TaskManagers, but not for this one.
type Fault = wire.Fault

// health decides what a TaskManager checks, and holds the results: what every job needs, what its own
// tasks need, and what the ResourceManager asks for. Its methods belong to the Manager's goroutine
// unless they say otherwise.
type health struct {
	manager  *Manager
	monitor  hosthealth.Monitor
	jobs     jobFaults
	pongs    chan *wire.Pong // capacity 1
	judgedAt time.Time

	// Any goroutine may use these fields.
	verdict    atomic.Pointer[wire.Verdict]
	warning    atomic.Pointer[string] // about the disk
	diskShort  atomic.Bool            // the disk budget has stopped a job
	slowWrites atomic.Bool            // a write was slow or has failed since the last tick
	unfitPong  atomic.Pointer[string] // the problem in the leader's last response
}

func newHealth(m *Manager) *health {
	h := &health{manager: m, jobs: jobFaults{}, pongs: make(chan *wire.Pong, 1)}
	h.verdict.Store(&wire.Verdict{})
	h.warning.Store(new(""))
	h.unfitPong.Store(new(""))
	return h
}

// Health returns this TaskManager's faults, and a warning if its disk is almost full. Tasks that need
// one of the dependencies move elsewhere if there is room.
func (m *Manager) Health() (faults []Fault, warning string) {
	return m.health.verdict.Load().Faults, *m.health.warning.Load()
}

// need starts or continues all checks that are currently needed.
func (h *health) need(ctx context.Context) {
	m := h.manager
	all := append([]wire.Dependency{{Key: wire.DependencyStorage}, {Key: wire.DependencyDisk}}, h.verdict.Load().Check...)
	if m.leader.Load() != nil {
		all = append(all, wire.Dependency{Key: wire.DependencyLeader})
	}
	if h.slowWrites.Swap(false) && h.monitor.Passing(wire.DependencyStorage) {
		all = append(all, wire.Dependency{Key: wire.DependencyStorageWrites})
	}
	for _, dep := range m.deployments {
		all = append(all, dep.needs...)
		for _, c := range dep.worker.delayedClusters() {
			if !c.Spec.Kafka() && h.monitor.Passing(c.Key) {
				all = append(all, wire.Dependency{Key: wire.LoginDependency(dep.worker.attempt.Job, c.Key), Cluster: &c.Spec, Login: true})
			}
		}
	}
	for _, d := range all {
		if target := h.target(d); target.Watch != nil {
			h.monitor.Need(ctx, target)
		}
	}
}

// dependenciesOf returns what the tasks of an attempt need in addition to those of every job.
func dependenciesOf(d *wire.Deploy, self string) (needs []wire.Dependency) {
	for key, cluster := range wire.Clusters(&d.Version.Job) {
		needs = append(needs, wire.Dependency{Key: key, Cluster: &cluster})
	}
	if backendOf(&d.Version) == functions.RedisState {
		needs = append(needs, wire.Dependency{Key: wire.DependencyRedis})
	}
	seen := map[string]bool{}
	for _, p := range d.Places {
		if p.Endpoint > self && p.Address != "" && !seen[p.Endpoint] {
			seen[p.Endpoint] = true
			needs = append(needs, wire.Dependency{Key: wire.PeerDependency(p), Peer: &p})
		}
	}
	return needs
}

// target returns the check of a dependency. It has no Watch if this process cannot make that check.
func (h *health) target(d wire.Dependency) hosthealth.Target {
	c, self := &h.manager.config, h.manager.endpoint.Name()
	t := hosthealth.Target{Key: d.Key, Fault: wire.Fault{Dependency: d.Key}}
	switch shared := c.CheckStorage != nil; {
	case d.Login && c.Login != nil && d.Cluster != nil:
		t.Fault = wire.Fault{Dependency: "egress", Cause: self + " cannot log in to " + destinationName(*d.Cluster), JobOnly: true}
		t.Watch = hosthealth.Poll(func(ctx context.Context) error { return c.Login(ctx, *d.Cluster) })
	case !d.Login && d.Cluster != nil && c.Watch != nil:
		t.Fault = destinationFault(*d.Cluster, self)
		t.Watch = func(ctx context.Context, report func(error)) { c.Watch(ctx, *d.Cluster, report) }
	case d.Peer != nil && c.Host != nil:
		t.Fault = wire.Fault{Dependency: "taskmanager", Cause: self + " cannot reach TaskManager " + d.Peer.Endpoint + " at " + d.Peer.Address}
		t.Watch = func(ctx context.Context, report func(error)) { c.Host.WatchPeer(ctx, *d.Peer, func() { report(nil) }) }
	case d.Key == wire.DependencyStorage && shared:
		t.Fault, t.Watch = hosthealth.StorageFault(self, "read"), hosthealth.Poll(h.checkStorage)
	case d.Key == wire.DependencyStorageWrites && shared:
		t = hosthealth.Writes(c.Storage, self)
	case d.Key == wire.DependencyLeader && shared:
		t.Fault.Cause, t.Watch = "the JobManager does not work for "+self, hosthealth.Poll(h.checkLeader)
	case d.Key == wire.DependencyDisk && c.CheckDisk != nil:
		t.Fault.Cause, t.Watch = self+" cannot write to its disk", hosthealth.Poll(h.checkDisk)
	case d.Key == wire.DependencyRedis && c.CheckRedis != nil:
		t.Fault.Cause, t.Watch = self+" cannot use Redis", hosthealth.Poll(c.CheckRedis)
	}
	return t
}

func destinationFault(c functions.Cluster, self string) wire.Fault {
	f := wire.Fault{Dependency: "egress", Cause: destinationName(c) + " does not answer " + self, JobOnly: c.Address != functions.EmbeddedCluster}
	if c.Kafka() {
		f.Dependency = "kafka"
	}
	return f
}

// destinationName names a destination for users. The JobManager classifies outages by its first word.
func destinationName(c functions.Cluster) string {
	switch {
	case !c.Kafka():
		return "egress " + c.Settings.ID + " at " + c.Address
	case c.Address == functions.EmbeddedCluster:
		return "kafka at the address that weir was started with (--kafka)"
	}
	return "kafka at " + c.Address
}

// checkStorage runs on the goroutine of its check, as do the next two methods.
func (h *health) checkStorage(ctx context.Context) error {
	if err := h.manager.checkShared(ctx); errors.Is(err, checkpoint.ErrNotShared) {
		return err
	}
	_, err := hosthealth.ReadComplaint(ctx, h.manager.config.Storage)
	return err
}

func (h *health) checkDisk(ctx context.Context) error {
	warning, err := h.manager.config.CheckDisk(ctx)
	if warning == "" && h.diskShort.Load() { // callers without a token see it, so it names no job
		warning = "too little disk is left for a job to grow; see weir quota"
	}
	if before := h.warning.Swap(&warning); *before == "" && warning != "" {
		h.manager.log.Warn("the disk is almost full", "detail", warning)
	}
	return err
}

func (h *health) checkLeader(ctx context.Context) error {
	m := h.manager
	problem := ""
	defer func() { h.unfitPong.Store(&problem) }()
	endpoint, connected := m.Leader()
	if !connected {
		return errors.New("there is no connection")
	}
	if !m.endpoint.Supports(endpoint, wire.FeatureHealth) {
		return nil
	}
	ping := &wire.Ping{ID: rand.Uint64(), Storage: h.monitor.Passing(wire.DependencyStorage), Served: h.monitor.Passing(wire.DependencyLeader)}
	_, ping.Leader = wire.ParseLeader(endpoint)
	m.endpoint.Send(endpoint, ping)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case pong := <-h.pongs:
			if pong.ID != ping.ID {
				continue
			}
			problem = pong.Problem
			if problem != "" {
				return errors.New(problem)
			}
			return nil
		}
	}
}

func (h *health) ponged(pong *wire.Pong) {
	select {
	case <-h.pongs: // too late for its check
	default:
	}
	h.pongs <- pong
}

// leaderProblem is for hosthealth.Complain, on its goroutine. A problem that the leader reports
// itself has already lasted long enough.
func (h *health) leaderProblem() (leadership uint64, cause string) {
	l := h.manager.leader.Load()
	if l == nil {
		return 0, ""
	}
	return l.number, cmp.Or(*h.unfitPong.Load(), h.monitor.Problem(wire.DependencyLeader))
}

// tick follows each heartbeat.
func (h *health) tick(ctx context.Context, due time.Time) {
	h.monitor.Advance(due)
	if due.Sub(h.judgedAt) > verdictLifetime {
		h.verdict.Store(&wire.Verdict{})
	}
	h.need(ctx)
	short := false
	for _, dep := range h.manager.deployments {
		h.watchProgress(dep)
		h.reportOutages(dep)
		cause := dep.worker.gateway.shortage()
		short = short || cause != nil && cause.Disk
	}
	if !h.diskShort.Swap(short) && short {
		namespace, bytes := h.manager.disk.Largest(h.manager.config.Disk.Modules)
		h.manager.log.Warn("jobs cannot grow, because the local disk is nearly full; see weir quota for what each namespace stores",
			"largest_namespace", namespace, "bytes", bytes)
	}
}

// reportOutages tells the JobManager which destinations a job is waiting for, even if no host reaches
// them. A JobManager of an older release counts the reports, and moves the tasks itself.
func (h *health) reportOutages(dep *deployment) {
	for _, d := range dep.needs {
		if d.Cluster == nil {
			continue
		}
		problem := h.monitor.Problem(d.Key)
		if problem != "" || dep.outages[d.Key] {
			dep.worker.send(&wire.Waiting{Attempt: dep.worker.attempt, For: problem, Cluster: d.Key})
		}
		dep.outages[d.Key] = problem != ""
	}
}

// secondary reports whether a failed check only follows from another event.
func (h *health) secondary(c wire.Check) bool {
	switch c.Key {
	case wire.DependencyStorageWrites:
		return h.monitor.Problem(wire.DependencyStorage) != ""
	case wire.DependencyLeader: // a change of the leader is an outage only for hosts whose check was under way
		return c.Condition == wire.Degraded && time.Since(h.manager.leader.Load().followed) < hosthealth.SettleTime
	}
	return false
}

// describe adds the results of the checks to an offer.
func (h *health) describe(o *wire.Offer) {
	m := h.manager
	o.Health = &wire.Health{Checks: h.jobs.checks(), Warning: *h.warning.Load()}
	for _, c := range h.monitor.Checks() {
		if h.secondary(c) {
			continue
		}
		o.Health.Checks = append(o.Health.Checks, c)
		if c.Condition == wire.Down { // these two lists are for older releases
			o.Unreached = append(o.Unreached, c.Key)
		}
		if c.Condition == wire.Down || c.Recovering {
			o.Shaky = append(o.Shaky, c.Key)
		}
	}
	for attempt, dep := range m.deployments { // a witness for other hosts on which the job has failed
		key := wire.JobDependency(attempt.Job)
		asked := slices.ContainsFunc(h.verdict.Load().Check, func(d wire.Dependency) bool { return d.Key == key })
		if asked && dep.worker.gateway.running.Load() != nil && !h.jobs.has(attempt.Job) {
			o.Health.Checks = append(o.Health.Checks, wire.Check{Key: key})
		}
	}
	if m.config.Host != nil {
		o.Apart = m.config.Host.Apart()
	}
}

// judged takes in the ResourceManager's verdict.
func (h *health) judged(ctx context.Context, v *wire.Verdict) {
	h.judgedAt = time.Now()
	before := h.verdict.Swap(v)
	for _, f := range v.Faults {
		if !slices.ContainsFunc(before.Faults, func(old Fault) bool { return old.Dependency == f.Dependency }) {
			h.manager.log.Warn("this TaskManager has a fault that others do not have; affected tasks will move if there is room", "dependency", f.Dependency, "err", f.Cause)
		}
	}
	if len(v.Faults) == 0 && len(before.Faults) > 0 {
		h.manager.log.Info("this TaskManager no longer has a fault of its own")
	}
	h.need(ctx)
}

func (m *Manager) noAnswer(c functions.Cluster, cause error) error {
	return fmt.Errorf("%s: %w", destinationFault(c, m.endpoint.Name()).Cause, cause)
}
