package master

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/standby"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// precompileEvery repeats the request to compile, which retries failures and keeps the modules from
// being evicted as unused.
const precompileEvery = 10 * time.Minute

// reloadMillis is how long a restarted job runs before standbys are loaded. Loading competes for
// CPU and storage with the backlog of the restart (benchmark scenario standby).
const reloadMillis = 3000

// spares prepares other TaskManagers for a failover: they compile the job's modules, and its
// standbys follow its state.
type spares struct {
	*core

	standbys *standby.Set
	promote  wire.Attempt // the last attempt whose lost tasks all had standbys
	unsent   []string     // TaskManagers that were unreachable for an order in this turn

	running wire.Attempt // the last attempt that has run
	loadAt  time.Time    // when its standbys may be loaded

	compilers []string
	asked     map[string]int // the version that each was asked to compile
	askAgain  time.Time

	missingLabel string // see wire.Spares
}

func newSpares(c *core) *spares {
	s := &spares{core: c, asked: map[string]int{}}
	s.standbys = standby.NewSet(func(to string, order wire.Message) {
		if !c.env.Endpoint.Reaches(to) { // no notice of the loss would follow
			s.unsent = append(s.unsent, to)
			return
		}
		c.env.Endpoint.Send(to, order)
	}, c.pinned)
	return s
}

func spareNeeds(v *wire.Version) wire.SpareNeeds {
	return wire.SpareNeeds{
		Standby: v.Job.Standby, Precompile: v.Shadow == nil && len(wasmModules(&v.Job)) > 0,
		SpreadOver: v.Job.Placement.SpreadOver,
	}
}

func wasmModules(job *functions.Job) (modules []functions.Module) {
	for i := range job.Modules {
		if m := &job.Modules[i]; !m.Remote() {
			modules = append(modules, functions.Module{File: m.File, Digest: m.Digest})
		}
	}
	return modules
}

func (s *spares) place(placed *wire.Spares) {
	s.compilers, s.missingLabel = placed.Compilers, placed.MissingLabel
	s.standbys.Place(placed)
}

// lost handles the loss of a TaskManager that ran the given tasks.
func (s *spares) lost(taskManager string, tasks []int) {
	delete(s.asked, taskManager)
	s.standbys.Lost(time.Now(), taskManager)
	if len(tasks) > 0 && s.standbys.Covers(tasks) {
		s.promote = s.store.Attempt()
	}
}

// skipsDelay reports whether the next attempt should start at once. A backoff gives a failed
// TaskManager time to return, which standbys make unnecessary. Fixed delays are kept.
func (s *spares) skipsDelay() bool {
	skip := s.promote == s.store.Attempt() && s.promote.Job != ""
	s.promote = wire.Attempt{}
	return skip && s.store.Version().Job.Restart.Strategy == "exponential-delay"
}

func (s *spares) endTurn() {
	switch m := s.store.Manifest(); {
	case (s.life.Phase() == lifecycle.Idle || s.life.Done()) && !s.life.Draining(): // after a drain, the next leader can use them
		s.compilers, s.missingLabel = nil, ""
		s.standbys.Place(nil)
	case !s.life.Steady():
		s.standbys.Flush()
	case s.life.State() == lifecycle.Running && m != nil && m.Version == s.store.Record().Current:
		now, version := time.Now(), &s.store.Version().Version
		if version.Job.Standby == 0 {
			s.standbys.Place(nil)
		}
		if s.running.Job != "" && s.running != s.store.Attempt() && version.Job.Standby > 0 {
			s.loadAt = now.Add(time.Duration(planted.Limit(reloadMillis, 1)) * time.Millisecond)
		}
		s.running = s.store.Attempt()
		if now.Before(s.loadAt) { // existing standbys keep their queues
			s.alarm.wakeBy(s.loadAt)
		} else if next := s.standbys.Advance(now, standby.Head{Attempt: s.store.Attempt(), Version: version, Manifest: m}); !next.IsZero() {
			s.alarm.wakeBy(next)
		}
		s.precompile(now, version)
	}
	for _, name := range s.unsent {
		s.standbys.Lost(time.Now(), name)
		s.alarm.wakeBy(time.Now().Add(time.Second))
	}
	s.unsent = nil
}

func (s *spares) precompile(now time.Time, version *wire.Version) {
	if len(s.compilers) == 0 {
		return
	}
	if !now.Before(s.askAgain) {
		clear(s.asked)
		s.askAgain = now.Add(precompileEvery)
	}
	s.alarm.wakeBy(s.askAgain)
	for _, name := range s.compilers {
		if s.asked[name] != version.Number && s.env.Endpoint.Reaches(name) {
			s.asked[name] = version.Number
			s.env.Endpoint.Send(name, &wire.Precompile{Job: s.store.Record().UID, Modules: wasmModules(&version.Job)})
		}
	}
}

// warnings reports a spreadOver label that no TaskManager has.
func (s *spares) warnings() checkpoint.Warnings {
	label := s.store.Version().Job.Placement.SpreadOver
	if label == "" || label != s.missingLabel {
		return nil
	}
	return checkpoint.Warnings{{Warning: functions.Warning{
		Code: "spread-label-missing", Subject: "placement.spreadOver",
		Text: fmt.Sprintf("no TaskManager has the label %q, so tasks and standbys are not spread over it; start TaskManagers with --labels %s=VALUE", label, label),
	}}}
}

// view returns nil unless the job is running and wants standbys. since is when its tasks started.
func (s *spares) view(since time.Time) *api.StandbyView {
	job := &s.store.Version().Job
	if job.Standby == 0 || s.life.State() != lifecycle.Running {
		return nil
	}
	return s.standbys.View(time.Now(), since, job.Standby*job.Parallelism)
}
