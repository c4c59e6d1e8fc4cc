package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/recordtext"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// ExportCalls yields all selected calls that are held in the last checkpoint, until yield returns false.
func (m *Manager) ExportCalls(ctx context.Context, job string, f replayplan.CallFilter, yield func(replayplan.HeldCall) bool) error {
	h, err := m.jobs.Find(job)
	if err != nil {
		return err
	}
	c, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return err
	}
	defer c.Release()
	return c.ExportCalls(ctx, statequery.CallQuery{CallFilter: f, Job: c.Job, Bodies: true}, yield)
}

// DecideCallsFrom checks a whole file of decisions, and then carries them out in its order. It skips
// those that an earlier request has carried out. by names the operator in the job's events.
func (m *Manager) DecideCallsFrom(ctx context.Context, job string, file io.Reader, o replayplan.FileOptions, by string) (none replayplan.FileResult, _ error) {
	h, err := m.jobs.Find(job)
	if err != nil {
		return none, err
	}
	memory := membudget.WorkOf(ctx)
	defer func() { memory.Release() }()
	decisions, err := replayplan.ReadDecisions(file, memory.Need)
	if _, invalid := errors.AsType[*recordtext.FieldError](err); invalid {
		return none, badDecision(err.Error())
	} else if err != nil {
		return none, err
	}
	queries, result, err := m.matchDecisions(ctx, h, decisions, o)
	if err != nil {
		return none, err
	}
	planned := result
	for i := range queries {
		planned.Count(queries[i].Edits[0].Call.Action)
	}
	if o.DryRun {
		return planned, nil
	}
	event := fmt.Sprintf("send %d, complete %d and drop %d held call(s) from a file, requested by %s", planned.Sent, planned.Completed, planned.Dropped, by)
	gone, err := decide(ctx, h, queries, event, "send the same file again", result.Count)
	result.Gone += gone
	return result, err
}

// matchDecisions returns a query for each decision whose call is held, and counts the others.
func (m *Manager) matchDecisions(ctx context.Context, h *master.Handle, decisions []replayplan.FileDecision, o replayplan.FileOptions) (queries []wire.Query, r replayplan.FileResult, _ error) {
	c, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return nil, r, err
	}
	defer c.Release()
	type match struct {
		decision *replayplan.FileDecision
		query    *wire.Query // nil unless the call is held
		service  string
		action   string // of an earlier decision
		status   int
	}
	matches := make(map[string]*match, len(decisions))
	for i := range decisions {
		matches[decisions[i].ID] = &match{decision: &decisions[i]}
	}
	err = c.EachHeldCall(ctx, replayplan.CallFilter{}, func(e *stored.Entry) {
		if found := matches[string(e.Delayed.Token)]; found != nil {
			found.query, found.service = new(decisionQuery(e, found.decision.CallDecision)), serviceOf(e)
		} else {
			r.Unlisted++
		}
	})
	if err == nil {
		err = c.EachDecision(ctx, func(id []byte, action string, status int) {
			if found := matches[string(id)]; found != nil {
				found.action, found.status = action, status
			}
		})
	}
	if err != nil {
		return nil, r, err
	}
	var missing []*replayplan.FileDecision
	for i := range decisions {
		switch d, found := &decisions[i], matches[decisions[i].ID]; {
		case found.query != nil && d.Action == replayplan.Send && c.Job.Service(found.service) == nil:
			return nil, r, badDecision(fmt.Sprintf("line %d: %s", d.Line, undeclaredService(h, found.service)))
		case found.query != nil:
			queries = append(queries, *found.query)
		case found.action == "":
			missing = append(missing, d)
		case found.action == d.Action && found.status == d.Status:
			r.Repeated++
		default:
			return nil, r, badDecision(fmt.Sprintf("line %d: call %s was already decided with another action or status, which cannot be changed; "+
				"remove the row; see weir calls list %s %[2]s", d.Line, d.ID, h.Name))
		}
	}
	if len(missing) > 0 && !o.SkipMissing {
		return nil, r, unknownCall(fmt.Sprintf("line %d: job %s holds no call %q, and has no record of deciding it; rows with such an ID: %d of %d\n"+
			"correct the IDs, or add --skip-missing (in the API, skipMissing=true) if the calls were cancelled or decided; nothing was changed",
			missing[0].Line, h.Name, missing[0].ID, len(missing), len(decisions)))
	}
	r.Gone, r.DryRun = len(missing), o.DryRun
	return queries, r, nil
}
