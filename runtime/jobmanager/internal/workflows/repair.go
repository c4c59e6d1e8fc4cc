package workflows

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/sdk/workflow"
)

// maxReported limits the runs that the result of a repair lists.
const maxReported = 100

// Repair selects runs of one workflow, and describes how they are reset, moved, purged or allowed to continue.
type Repair struct {
	RunID    // without a key, the following fields select the runs
	Statuses []string
	Prefix   string
	Version  int
	Module   string
	All      bool

	ToStep  uint32 // the first step to discard; 1 restarts the run
	NewKeys string // "all", "none", step numbers separated by commas, or empty
	Purge   bool
	Force   bool // a purge kills unfinished runs, and a move or reset accepts lost fields
	DryRun  bool

	// Allow resumes runs that have paused before steps that the plan of their reset lacks.
	Allow    bool
	SameKeys string // pairs STEP=PLANNED separated by commas, or empty
	Deliver  bool   // with Allow: the runs have paused before a message that would not be read whole

	// Move puts the runs that the current code can replay on that code.
	Move bool
	// Finished makes a move include finished runs, whose code still answers queries.
	Finished bool
}

func (r *Repair) parse() (how workflow.Repair, filter Filter, err error) {
	how = workflow.Repair{ToStep: r.ToStep, Purge: r.Purge, Force: r.Force, Allow: r.Allow, Deliver: r.Deliver, Move: r.Move, Finished: r.Finished, DryRun: r.DryRun}
	filter = Filter{Workflow: r.Workflow, Statuses: r.Statuses, Prefix: r.Prefix, Version: r.Version, Module: r.Module}
	if filtered := r.All || len(r.Statuses) > 0 || r.Prefix != "" || r.Version != 0 || r.Module != ""; filtered == (r.Key != "") {
		return how, filter, status.Error(status.Malformed, "bad-selection", "invalid selection of runs", "pass either a key, or a filter: status, prefix, version, module or all")
	}
	if r.Deliver && r.NewKeys+r.SameKeys != "" {
		return how, filter, status.Error(status.Malformed, "bad-steps", "invalid steps for new keys", "deliver applies to a message, and cannot be combined with a choice of keys")
	}
	for s := range workflow.Cancelled + 1 {
		if filter.admits(s) {
			how.Statuses = append(how.Statuses, s)
			how.Finished = how.Finished || s.Finished() && len(r.Statuses) > 0
		}
	}
	how.NewKeys, err = parseSteps(r.NewKeys)
	if err == nil && r.SameKeys != "" {
		how.SameKeys, err = parsePairs(r.SameKeys)
	}
	return how, filter, cmp.Or(err, filter.check())
}

func parsePairs(text string) (map[uint32]uint32, error) {
	pairs := map[uint32]uint32{}
	for part := range strings.SplitSeq(text, ",") {
		var step, planned uint32
		if _, err := fmt.Sscanf(part+"\n", "%d=%d\n", &step, &planned); err != nil || pairs[step] != 0 || planned == 0 {
			return nil, status.Error(status.Malformed, "bad-steps", "invalid steps for the same keys", fmt.Sprintf("%.64q is not a list of different steps, each with a planned step, such as 5=4,7=6", text))
		}
		pairs[step] = planned
	}
	return pairs, nil
}

func parseSteps(text string) (*workflow.StepSet, error) {
	set := &workflow.StepSet{All: text == "all"}
	switch text {
	case "":
		return nil, nil
	case "all", "none":
		return set, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		step, err := strconv.ParseUint(strings.TrimSpace(part), 10, 32)
		if err != nil {
			return nil, status.Error(status.Malformed, "bad-steps", "invalid steps for new keys", fmt.Sprintf("%.64q is not all, none, or step numbers such as 2,5", text))
		}
		set.Steps = append(set.Steps, uint32(step))
	}
	return set, nil
}

// Repair changes the selected runs of the latest checkpoint. Each run changes atomically. If
// a single run refuses, that is an error, except in a dry run.
func (s *Service) Repair(ctx context.Context, request Repair) (RepairedRuns, error) {
	how, filter, err := request.parse()
	if err != nil {
		return RepairedRuns{}, err
	}
	p := &repairer{service: s, request: request, how: how, filter: filter, result: RepairedRuns{DryRun: request.DryRun, Runs: []RepairedRun{}}}
	turn := s.scans
	if request.Key != "" {
		turn = s.lookups
	}
	if !request.DryRun || request.Move { // only a task can replay a run
		_, release, err := s.reach(ctx, request.RunID, p.handler())
		if err != nil {
			return RepairedRuns{}, err
		}
		defer release()
		if !s.allSupport(wire.FeatureWorkflowRepair) || how.Allow && !s.allSupport(wire.FeatureWorkflowAllow) ||
			(how.Move || how.Deliver) && !s.allSupport(wire.FeatureKeptRuns) || how.ToStep > 0 && how.Force && !s.allSupport(wire.FeatureReread) {
			return RepairedRuns{}, status.Error(status.Conflict, "upgrade-in-progress", "the cluster cannot repair runs yet", "a process runs an earlier release; finish the upgrade first")
		}
	}
	err = s.read(ctx, turn, request.RunID, "", func(h *master.Handle, state *statequery.Snapshot) error { return p.scan(ctx, h, state) })
	switch done := &p.result; {
	case err != nil && done.Repaired > 0 && !request.DryRun: // not wrapped, because its code would suggest that nothing has happened
		err = fmt.Errorf("stopped after changing at least %d run(s); list the runs before you repeat the command: %v", done.Repaired, err)
	case err != nil || request.Key == "":
	case len(done.Runs) == 0:
		err = noSuchRun(request.RunID, done.Checkpoint)
	case done.Refused > 0 && !request.DryRun:
		err = status.Error(status.Conflict, "repair-refused", "the run was not changed", done.Runs[0].Refusal)
	}
	if request.Purge {
		err = s.countStarts(ctx, &request, &p.result, err)
	}
	return p.result, err
}

// repairer carries out one Repair.
type repairer struct {
	service *Service
	request Repair
	how     workflow.Repair
	filter  Filter
	newest  uint32 // version of the workflow, or 0 if it was removed

	mu     sync.Mutex
	result RepairedRuns
}

// handler returns the handler whose call carries the repair. A repair has no handler of its own, so
// that no route, access rule or function can name it.
func (p *repairer) handler() string {
	if p.how.Purge {
		return functions.WorkflowKill // also reaches the runs of a removed workflow
	}
	return functions.WorkflowResume
}

func (p *repairer) scan(ctx context.Context, h *master.Handle, state *statequery.Snapshot) error {
	p.result.Checkpoint = state.Manifest.Number
	scan := statequery.RunScan{Workflows: []functions.TypeName{p.request.Workflow}, Journals: p.how.ToStep > 0, Now: time.Now().UnixMilli()}
	if p.request.Key != "" {
		scan.Key = []byte(p.request.Key)
	}
	for _, m := range h.Spec().Modules {
		if m.Description != nil && slices.ContainsFunc(m.Description.Functions, func(f functions.FunctionSpec) bool { return f.Type == p.request.Workflow }) {
			p.how.Edition = m.Edition()
		}
	}
	if f, _ := h.Function(p.request.Workflow); f.Workflow != nil {
		p.newest = slices.Max(f.Workflow.Versions)
	}
	senders, ctx := errgroup.WithContext(ctx)
	senders.SetLimit(concurrentCommands)
	err := state.Runs(ctx, scan, func(runs []statequery.Run) error {
		for i := 0; i < len(runs) && ctx.Err() == nil; i++ {
			r, how := &runs[i], p.how
			_, earlier := r.Digest()
			if !p.filter.matches(r) || how.Move && p.request.Key == "" && (!earlier || r.Status.Finished() && !how.Finished) {
				continue
			}
			how.Run = r.ID
			view := repairOf(r, how.Plan(&r.Run, r.Key, r.Stored, scan.Now, h.Spec().Workflows.Retention.Milliseconds()))
			switch {
			case view.Refusal != "", how.DryRun && !how.Move && !p.changesCode(r):
				p.report(view)
			case how.DryRun && !how.Move && (h.StoppedProblem() != nil || !p.service.allSupport(wire.FeatureReread)):
				view.Notes = append(view.Notes, "The run was not tried on the current code. That needs a running job, and this release in every process.")
				p.report(view)
			default:
				senders.Go(func() error { return p.send(ctx, h, &how, view) })
			}
		}
		return ctx.Err()
	})
	return cmp.Or(senders.Wait(), err)
}

// changesCode reports whether a reset may put a run on other code, which only its task can try.
func (p *repairer) changesCode(r *statequery.Run) bool {
	_, earlier := r.Digest()
	return p.newest != 0 && (p.how.ToStep > 0 && earlier || p.how.ToStep == 1 && r.HasCode() && r.Version != p.newest)
}

// send asks the run's task, which decides again from the current state.
func (p *repairer) send(ctx context.Context, h *master.Handle, how *workflow.Repair, view RepairedRun) error {
	request, _ := json.Marshal(how) // no field can fail
	call := router.Call{Handler: p.handler(), Ext: functions.AppendExt(nil, tags.Repair, request)}
	body, err := p.service.send(ctx, h, RunID{p.request.Job, p.request.Workflow, view.Key}, call)
	if err != nil {
		return err
	}
	var done workflow.Plan
	if err := json.Unmarshal(body, &done); err != nil {
		return fmt.Errorf("decode the outcome for run %.200q: %w", view.Key, err)
	}
	if done.Finished && p.request.Key == "" { // since the checkpoint; the filter would not select it now
		return nil
	}
	view.Discarded, view.Signals, view.Notes, view.Refusal = done.Discarded, done.Signals, done.Notes, done.Refusal
	if view.warning = done.Warning; view.warning != "" {
		view.Notes = slices.Insert(view.Notes, 0, "Warning: "+view.warning+".")
	}
	p.report(view)
	return nil
}

func (p *repairer) report(view RepairedRun) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.result
	if view.Refusal == "" {
		r.Repaired++
	} else {
		r.Refused++
	}
	at, _ := slices.BinarySearchFunc(r.Runs, view, func(a, b RepairedRun) int {
		return cmp.Or(cmp.Compare(b.Refusal, a.Refusal), cmp.Compare(b.warning, a.warning), cmp.Compare(a.Key, b.Key))
	})
	r.Runs = slices.Insert(r.Runs, at, view)[:min(len(r.Runs)+1, maxReported)]
}

func repairOf(r *statequery.Run, plan *workflow.Plan) RepairedRun {
	view := RepairedRun{
		Key: string(r.Key), KeyBytes: statequery.BinaryKey(string(r.Key)), Status: r.Status.String(),
		Discarded: plan.Discarded, Signals: plan.Signals, Notes: plan.Notes, Refusal: plan.Refusal, Effects: []RepeatedEffect{},
	}
	for i := range plan.Effects {
		view.Effects = append(view.Effects, RepeatedEffect{stepOf(&plan.Effects[i].Step), plan.Effects[i].Repeat})
	}
	return view
}
