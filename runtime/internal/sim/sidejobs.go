package sim

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// sideTopic takes the output and dead letters of all side jobs. Only the gazette checks it.
	sideTopic = "sim-side"
	// sideState is the only state of a side job's functions.
	sideState = "value"
)

// sideJob is a job that runs beside the job "sim", on the same processes and under the same faults.
// It is for workloads whose operations would break that job's checks, such as an undo. Its own checks
// read the committed state.
type sideJob struct {
	name, namespace string
	topic, target   string // of its ingress, if it has one
	gated           bool   // its calls wait for the scheduler, as in the job "sim"

	module    func(w *world, release int) runtimetest.Module
	configure func(*world, *functions.Job)                             // optional
	committed func(w *world, c, last *sideCommit)                      // optional; last is nil for the first
	tend      func(*world, context.Context, *jobmanager.Manager) error // optional; what an operator does regularly
	busy      func(*world) bool                                        // optional; tend then also gets the job if it is at rest
}

// sideCommit is a durable manifest of a side job.
type sideCommit struct {
	*checkpoint.Manifest
	values map[string]string // of sideState, by key
}

// sideJobs has the side jobs of a run, and what they have committed.
type sideJobs struct {
	all  []*sideJob
	turn bool // the user looks after them and the job "sim" in turn

	mu      sync.Mutex // guards what follows; a leaf
	commits map[string][]*sideCommit
	modules map[string]sideModule // by digest
	uids    map[string]bool
}

type sideModule struct {
	job     *sideJob
	release int
}

func (m sideModule) bytes() []byte { return fmt.Appendf(nil, "%s-%d", m.job.name, m.release) }

func newSideJobs(enabled []operation) *sideJobs {
	s := &sideJobs{commits: map[string][]*sideCommit{}, modules: map[string]sideModule{}, uids: map[string]bool{}}
	for i := range enabled {
		if job := enabled[i].job; job != nil {
			s.all = append(s.all, job)
		}
	}
	return s
}

func (s *sideJobs) named(name string) *sideJob {
	return s.all[slices.IndexFunc(s.all, func(j *sideJob) bool { return j.name == name })]
}

// latest returns a job's last commit, or nil.
func (s *sideJobs) latest(name string) *sideCommit {
	s.mu.Lock()
	defer s.mu.Unlock()
	if commits := s.commits[name]; len(commits) > 0 {
		return commits[len(commits)-1]
	}
	return nil
}

// at returns the commit with a number, or nil.
func (s *sideJobs) at(name string, number uint64) *sideCommit {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range slices.Backward(s.commits[name]) {
		if c.Number == number {
			return c
		}
	}
	return nil
}

func (s *sideJobs) moduleOf(digest string) (sideModule, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, ok := s.modules[digest]
	return m, ok
}

func (s *sideJobs) noteUID(uid string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uids[uid] = true
}

func (s *sideJobs) hasUID(uid string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.uids[uid]
}

// established reports whether every job has committed an epoch.
func (w *world) established() bool {
	return w.epochs > 0 && !slices.ContainsFunc(w.sides.all, func(j *sideJob) bool {
		c := w.sides.latest(j.name)
		return c == nil || c.LastEpoch() == 0
	})
}

// sideSpec returns a release of a side job.
func (w *world) sideSpec(j *sideJob, release int) *functions.Job {
	m, cluster := sideModule{j, release}, functions.Cluster{Address: "memory"}
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256(m.bytes()))
	w.sides.mu.Lock()
	w.sides.modules[digest] = m
	w.sides.mu.Unlock()
	job := &functions.Job{
		Name: j.name, Namespace: j.namespace, Parallelism: min(w.plan.parallelism, 2), KeyGroups: keyGroups, Delivery: functions.ExactlyOnce,
		Compatibility: w.plan.compatibility, RestorePoints: functions.RestorePoints{Disabled: true},
		Checkpoints: functions.Checkpoints{Retain: retained, Interval: w.plan.interval},
		Restart:     functions.Restart{Strategy: "fixed-delay", Delay: time.Millisecond},
		Modules: []functions.Module{{
			File: j.name, Digest: digest, Description: j.module(w, release).Description(), DeadLetter: sideTopic, Retry: functions.Retry{Attempts: 1},
		}},
		Egresses: []functions.Egress{{ID: sideTopic, Cluster: cluster, Delivery: functions.ExactlyOnce, Topic: sideTopic, Topics: []string{sideTopic}}},
	}
	if j.topic != "" {
		job.Ingresses = []functions.Ingress{{
			ID: j.topic, Cluster: cluster, Topics: []functions.IngressTopic{{Topic: j.topic, Targets: []functions.TypeName{typeName(j.target)}}},
			Invalid: functions.Invalid{NoKey: functions.InvalidSkip, Tombstone: functions.InvalidSkip, Oversize: functions.InvalidSkip},
		}}
	}
	if j.configure != nil {
		j.configure(w, job)
	}
	return job
}

// sideWritten takes a durable manifest of a side job.
func (w *world) sideWritten(m *checkpoint.Manifest) {
	j, last := w.sides.named(m.Job), w.sides.latest(m.Job)
	if last != nil && last.UID != m.UID { // the first deployment failed, and left nothing
		last = nil
	}
	if last != nil && m.Number <= last.Number { // a replaced leader has written under a swept number
		return
	}
	values, err := w.state(m)
	if err != nil {
		w.violate("durable", "manifest %d of job %s: %v", m.Number, m.Job, err)
		return
	}
	c, states := &sideCommit{m, map[string]string{}}, new(functions.Dictionary).Extend(w.sideSpec(j, 1)).States
	for k, value := range values {
		if int(k.state) < len(states) && (states[k.state].State == sideState || states[k.state].State == functions.RemoteState) {
			c.values[k.key] = string(value)
		}
	}
	w.sides.mu.Lock()
	w.sides.commits[m.Job] = append(w.sides.commits[m.Job], c)
	w.sides.mu.Unlock()
	if j.committed != nil {
		j.committed(w, c, last)
	}
}

// keys returns the keys that have a value, sorted.
func (c *sideCommit) keys() []string { return slices.Sorted(maps.Keys(c.values)) }

// careForSides deploys the side jobs that are missing, resumes those at rest, and tends the others.
func (w *world) careForSides() {
	p := w.front.Load()
	w.wishFor("look after the side jobs", func(ctx context.Context, jobs *jobmanager.Manager) error {
		for _, j := range w.sides.all {
			view, err := jobs.Job(ctx, j.name)
			if stepErr := p.comes("side"); stepErr != nil {
				return stepErr
			}
			switch {
			case isKind(err, "unknown-job"):
				_, err = jobs.Deploy(ctx, w.sideSpec(j, 1), jobmanager.DeployOptions{})
			case err != nil:
			case j.busy != nil && j.busy(w):
				err = j.tend(w, ctx, jobs)
			case view.State == jobmanager.Failed || view.State == jobmanager.Suspended || view.State == jobmanager.Canceled:
				_, err = jobs.Resume(ctx, j.name)
			case j.tend != nil:
				err = j.tend(w, ctx, jobs)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// disturb returns an operation that cancels, restarts or rescales one of the named side jobs.
func disturb(names ...string) func(*world) bool {
	return whenIdle(func(w *world) {
		running := slices.DeleteFunc(slices.Clone(w.sides.all), func(j *sideJob) bool { return !slices.Contains(names, j.name) })
		name, how, tasks := pick(w.random, running...).name, pick(w.random, "cancel", "restart", "scale"), 1+w.random.IntN(3)
		w.wishFor(how+" "+name, func(ctx context.Context, jobs *jobmanager.Manager) (err error) {
			switch how {
			case "cancel":
				_, err = jobs.Cancel(ctx, name)
			case "restart":
				_, err = jobs.Restart(ctx, name)
			default:
				_, err = jobs.Scale(ctx, name, tasks, jobmanager.DeployOptions{})
			}
			return err
		})
	})
}

// dispatchVia sends a call through one of the process's TaskManagers.
func (p *process) dispatchVia(ctx context.Context, n int, call *router.Call) (router.Answer, error) {
	at := n % len(p.tasks)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.hosts[at].ctx, cancel)()
	return p.tasks[at].Dispatch(ctx, call)
}

// prepareSideJob leaves most steps of the run to a side job.
func (p *plan) prepareSideJob(*rand.Rand) {
	p.atMost("inputs", 2)
	p.atMost("calls", 1)
	p.atMost("deploys", 1)
}

// lose forgets all commits, and the jobs outside a namespace. No process may be running.
func (s *sideJobs) lose(except string) {
	s.all = slices.DeleteFunc(s.all, func(j *sideJob) bool { return j.namespace != except })
	clear(s.commits)
}
