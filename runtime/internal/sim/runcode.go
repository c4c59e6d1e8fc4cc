package sim

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

// Each run of the job "flows" sleeps while new releases are deployed, and then reports the release
// that executes it. Every release can replay every run, so only the job's rules keep a run on its code.
const (
	flowsJob    = "flows"
	startsTopic = "sim-starts"
	waiterType  = "flows/waiter"
	witnessType = "flows/witness"
)

// codeModel is the model of "a run keeps its code".
type codeModel struct {
	runs, releases int // belong to the scheduler's goroutine

	mu      sync.Mutex       // guards what follows
	started map[string][]int // the releases that began a run; a rollback can make it begin again
	current int              // the last release whose deployment has succeeded
	floor   int              // the last such release that makes runs move
}

func flows() *sideJob {
	return &sideJob{
		name: flowsJob, namespace: "default", topic: startsTopic, target: waiterType, committed: (*world).checkRunCode, tend: (*world).acceptRenames,
		module: func(w *world, release int) runtimetest.Module {
			waiter := &guests.Guest{Body: func(r *guests.Run) abi.Record { return w.waiter(r, release) }, EvictEvery: w.plan.poll - 1}
			return runtimetest.Module{
				runtimetest.Workflow(waiterType, waiter.Activate),
				{Type: witnessType, States: []string{sideState}, Run: func(c *runtimetest.Call) error { c.Set(0, c.Value); return nil }},
				priceFunction(release),
			}
		},
		configure: func(w *world, job *functions.Job) {
			job.Workflows.Retention = 1000 * time.Hour
			job.Modules[0].Description.Features = []string{abi.FeatureOrderedWorkflows, abi.Edition3.Feature()}
			job.Compatibility = w.flowRules(1)
			if w.plan.has("lateCompatibility") {
				job.Workflows.RunsBehind = functions.MoveRunsBehind
			}
		},
	}
}

// optInRelease is the first release that has the run's compatibility, if the job adds that later.
const optInRelease = 3

func (w *world) flowRules(release int) string {
	if w.plan.has("lateCompatibility") && release < optInRelease {
		return functions.Release040
	}
	if w.plan.has("renames") {
		return functions.Release070
	}
	return w.plan.compatibility
}

func (w *world) keepsCode(release int) bool {
	rules := w.flowRules(release)
	return !slices.Contains([]string{functions.Release020, functions.Release030, functions.Release040}, rules)
}

func (w *world) startRun() {
	w.code.runs++
	key, sleep := fmt.Sprint("run-", w.code.runs), 1+w.random.IntN(8000)
	w.scheduler.note("start %s, which sleeps %d ms", key, sleep)
	w.logs.produce(startsTopic, key, strconv.Itoa(sleep))
}

func (w *world) releaseFlows() {
	w.code.releases++
	release := 1 + w.code.releases
	job := w.sideSpec(w.sides.named(flowsJob), release)
	job.Compatibility, job.Parallelism = w.flowRules(release), pick(w.random, job.Parallelism, job.Parallelism, 3)
	w.wishFor(fmt.Sprint("release ", release, " of the workflows"), func(ctx context.Context, jobs *jobmanager.Manager) error {
		if _, err := jobs.Deploy(ctx, job, jobmanager.DeployOptions{}); err != nil {
			return err
		}
		w.code.mu.Lock()
		defer w.code.mu.Unlock()
		w.code.current = release
		if !w.keepsCode(release) {
			w.code.floor = release
		}
		return nil
	})
}

// runEnd is what a run reports.
type runEnd struct {
	release        int // that ended it
	current, floor int // of the codeModel at that time
	writer         int // the release whose price it has read, or 0
}

func (w *world) waiter(r *guests.Run, release int) abi.Record {
	m := &w.code
	if len(r.Settings) == 0 {
		r.Write(guests.Command(abi.RecordSetting, abi.EditionSetting, "", "3"))
	}
	m.mu.Lock()
	if r.Start.Flags&abi.FlagReplayed == 0 && !slices.Contains(m.started[r.Key], release) {
		m.started[r.Key] = append(m.started[r.Key], release)
	}
	end := runEnd{release: release, current: m.current, floor: m.floor}
	m.mu.Unlock()
	sleep, _ := strconv.ParseInt(string(r.Start.Value), 10, 64)
	r.Do(guests.Sleep(sleep))
	if w.plan.has("renames") {
		end.writer = readPrice(r, release)
	}
	r.Step(guests.Command(abi.RecordSend, witnessType, r.Key, fmt.Sprint(end.release, end.current, end.floor, end.writer)))
	return guests.Return("")
}

// checkRunCode checks that a run has ended on the code that began it, or on the latest if the job's
// rules make it move.
func (w *world) checkRunCode(c, last *sideCommit) {
	for _, key := range c.keys() {
		if last != nil && last.values[key] != "" {
			continue
		}
		var end runEnd
		_, err := fmt.Sscan(c.values[key], &end.release, &end.current, &end.floor, &end.writer)
		w.checkPrice(c, key, end)
		w.code.mu.Lock()
		started := slices.Clone(w.code.started[key])
		w.code.mu.Unlock()
		switch {
		case err != nil || len(started) == 0:
			w.violate("run-code", "%s reports %q after the starts %v: %v", key, c.values[key], started, err)
		case end.release < end.floor:
			w.violate("run-code", "%s ends on release %d, although it was to move to release %d", key, end.release, end.floor)
		case slices.Contains(started, end.release):
			if end.release < end.current {
				w.reach("run kept its code")
			}
		case w.keepsCode(slices.Min(started)):
			w.violate("run-code", "%s began on release %v, and ends on release %d", key, started, end.release)
		default:
			w.reach("run moved")
		}
	}
}

func (w *world) runsComplete() bool {
	c := w.sides.latest(flowsJob)
	return c != nil && len(c.values) == w.code.runs
}
