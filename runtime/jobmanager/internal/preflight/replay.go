package preflight

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/internal/base/uncached"
	"github.com/weir-run/weir/runtime/internal/runcode"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// maxReplayers limits the goroutines, and so the instances, of one check.
const maxReplayers = 8

// checkRuns finds what happens to every unfinished run of the workflows whose code or rules change. It
// replays the runs that may move.
func checkRuns(ctx context.Context, c *Change, report *Report) error {
	r := &replayer{current: functionsOf(c.Current), next: functionsOf(c.Next)}
	movesEarlierCode := c.Saved != nil && slices.ContainsFunc(c.Saved.Code, runcode.Counted) ||
		len(c.Withdraws) > 0 || rules.RunsKeepCode.In(c.Current) != rules.RunsKeepCode.In(c.Next)
	changed := slices.DeleteFunc(slices.Concat(jobspec.Workflows(c.Current), jobspec.Workflows(c.Next)), func(t functions.TypeName) bool {
		return sameCode(r.current[t], r.next[t]) && !comparesMore(c.Current, c.Next) && !movesEarlierCode
	})
	if len(changed) == 0 {
		return nil
	}
	for name, f := range r.next {
		if f.Workflow == nil && r.current[name] != nil && !sameCode(r.current[name], f) {
			r.findings.calleeChanges = true
		}
	}
	switch err := r.scan(ctx, c, changed); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil || errors.Is(err, errEnough):
	case c.Override:
		report.Warnings = append(report.Warnings, "cannot replay the workflow runs: "+err.Error())
	default:
		return status.Error(status.Unavailable, "workflow-unchecked", "cannot replay the workflow runs",
			fmt.Sprintf("%v; nothing was changed\ntry again, or switch without the check with %s", err, overrideFlag))
	}
	c.hasUnstarted = r.unstarted.Load()
	if err := status.Join(r.findings.report(c.Override, report), r.findings.reportBehind(c, report)); err != nil || c.Saved == nil {
		return err
	}
	return r.checkModules(ctx, c, report)
}

// checkModules loads the earlier modules on which the runs of a savepoint stay. A savepoint from
// another cluster does not bring them.
func (r *replayer) checkModules(ctx context.Context, c *Change, report *Report) error {
	var missing []string
	for code, runs := range r.findings.stayOn {
		current := r.next[code.Workflow].module
		module := &functions.Module{File: code.Digest, Digest: code.Digest, Memory: current.Memory, Time: current.Time, Description: &functions.Description{}}
		guest, err := c.Sandbox(turns.For(uncached.Context(ctx), c.Next.Namespace), module, c.Next.Config)
		if err != nil {
			missing = append(missing, fmt.Sprintf("%s of %s on %s: %s", count(runs, "run"), code.Workflow, code.Digest, oneLine(err.Error())))
			continue
		}
		guest.Close()
	}
	slices.Sort(missing)
	text := "the savepoint has runs that need earlier modules, which cannot be loaded\n" + strings.Join(missing, "\n")
	switch {
	case len(missing) == 0:
	case c.Override:
		report.Warnings = append(report.Warnings, text)
	default:
		return status.Error(status.Conflict, "workflow-incompatible", "the code of workflow runs is missing", fmt.Sprintf(
			"%s\nnothing was changed; upload each module with POST /v1/modules, or have these runs pause with %s", text, overrideFlag))
	}
	return nil
}

// comparesMore reports whether replays may compare a body that they ignored before the change.
func comparesMore(current, next *functions.Job) bool {
	ignores := func(s functions.Service) bool { return s.ReplayIgnoresBody }
	same := func(a, b functions.Service) bool { return a.ID == b.ID && a.URL == b.URL && ignores(a) == ignores(b) }
	return slices.ContainsFunc(current.Services, ignores) && !slices.EqualFunc(current.Services, next.Services, same)
}

// replayer replays runs concurrently.
type replayer struct {
	current, next map[functions.TypeName]*function
	code          runcode.List // after the change
	findings      findings
	unstarted     atomic.Bool // see awaitsFirstTurn
}

// worker holds one goroutine's instances of both versions.
type worker struct{ current, next *guests }

func (r *replayer) scan(ctx context.Context, c *Change, types []functions.TypeName) error {
	state, release, err := c.Open(ctx)
	if state == nil {
		return err
	}
	defer release()
	r.code = runcode.List(state.Manifest.Code).Deploy(c.Current, c.Next, c.Withdraws...)
	workers := make([]worker, min(runtime.GOMAXPROCS(0), maxReplayers))
	for i := range workers {
		workers[i] = worker{newGuests(c.Sandbox, c.Current), newGuests(c.Sandbox, c.Next)}
		defer workers[i].current.close()
		defer workers[i].next.close()
	}
	scan := statequery.RunScan{Workflows: types, Journals: true, Now: time.Now().UnixMilli()}
	return state.Runs(ctx, scan, func(runs []statequery.Run) error {
		var taken atomic.Int64
		group, ctx := errgroup.WithContext(ctx)
		for _, w := range workers[:min(len(workers), len(runs))] {
			group.Go(func() (err error) {
				for i := taken.Add(1); i <= int64(len(runs)) && err == nil; i = taken.Add(1) {
					err = r.check(ctx, w, &runs[i-1])
				}
				return err
			})
		}
		return group.Wait()
	})
}

// check records how the next version treats a run. A run that the current version cannot continue
// either does not count against the next one, because it would block every deployment, including fixes
// for other runs.
func (r *replayer) check(ctx context.Context, w worker, run *statequery.Run) error {
	if run.Status != workflow.Running && run.Status != workflow.Paused {
		return nil
	}
	if awaitsFirstTurn(run) {
		r.unstarted.Store(true)
	}
	current, next := r.current[run.Workflow], r.next[run.Workflow]
	if own := r.code.Of(run.Workflow, &run.Run); own != nil && !own.Current && next != nil && next.Workflow != nil {
		if runcode.Keeps(own, &run.Run) {
			if r.isBehind(ctx, w, run) {
				r.findings.addBehind(run, own, r.code.ByID(own.Due))
				return nil
			}
			r.findings.keeps(own, runcode.PauseIfWithdrawn(own, &run.Run))
			return nil
		}
		return r.estimate(ctx, w, run, own)
	}
	_, earlier := run.Digest() // its health does not depend on the current module
	if !implements(next, run) {
		cause := fmt.Sprintf("version %d of the workflow is missing", run.Version)
		if next == nil || next.Workflow == nil {
			cause = "the workflow is missing"
		}
		return r.findings.add(run, fmt.Sprintf("%s, and the run is at step %d", cause, run.Steps), next == nil && current == nil || !earlier && !implements(current, run))
	}
	failure, err := replay(ctx, w.next, next, run, false)
	if err != nil {
		return err
	}
	if failure == nil {
		r.findings.replayed(run, run.HasCode() && current != nil && current.module.Digest != next.module.Digest && !earlier)
		return nil
	}
	stuck := run.Status == workflow.Paused || !earlier && !implements(current, run)
	if !stuck && !earlier {
		// The module of a copied savepoint may be missing. The run then counts as healthy.
		before, err := replay(ctx, w.current, current, run, false)
		stuck = err == nil && before != nil
	}
	return r.findings.add(run, failure.Error(), stuck)
}

// estimate records what the task of a run that can stay on its own code would decide now.
func (r *replayer) estimate(ctx context.Context, w worker, run *statequery.Run, own *checkpoint.RunCode) error {
	failure, err := replay(ctx, w.next, r.next[run.Workflow], run, true)
	switch {
	case err != nil:
	case failure != nil:
		r.findings.stays(run, own, failure.Error())
	default:
		r.findings.replayed(run, true)
	}
	return err
}

func implements(f *function, run *statequery.Run) bool {
	return f != nil && f.Workflow != nil && (run.Entries == 0 || slices.Contains(f.Workflow.Versions, run.Version))
}

// replay runs a journal, as a task's trial does if exact is set. failure is a divergence or a failure of
// the guest, and err is one of the server.
func replay(ctx context.Context, g *guests, f *function, run *statequery.Run, exact bool) (failure, err error) {
	journal, err := run.Journal()
	if err != nil {
		return nil, err
	}
	now, trapped := time.Now(), false
	call := func(batch []byte) ([]byte, error) {
		out, trap, failed := g.call(ctx, f.module, batch, now.UnixMilli(), uint64(now.UnixNano()))
		if failed != nil {
			err = failed
			return nil, failed
		}
		trapped = trap != nil
		return out, trap
	}
	guest := workflow.Invoke(call, f.index, run.Key, now.UnixMilli())
	try := func() error {
		if exact {
			return runcode.Try(g.job, f.Workflow, f.module.Edition(), &run.Run, journal, guest)
		}
		return workflow.ReplayFor(g.job, &run.Run, journal, guest)
	}
	if failure = try(); trapped {
		// The instance may have spent its memory or fuel on earlier runs. Now there is a new one.
		failure = try()
	}
	if d, ok := errors.AsType[*workflow.Divergence](failure); ok {
		d.Got = stacktrace.Strip(d.Got)
	}
	return failure, err
}
