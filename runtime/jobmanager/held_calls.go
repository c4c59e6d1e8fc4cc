package jobmanager

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

// A batch of decisions shares a commit. It ends at this number, or after this size of bodies.
const (
	batchDecisions = 2048
	batchBodyBytes = 4 << 20
)

// HeldCalls lists the calls that wait for an operator after a restore, and those that its replay has
// not made, with their bodies. limit applies to each list.
func (m *Manager) HeldCalls(ctx context.Context, job string, f replayplan.CallFilter, limit int) (replayplan.Calls, error) {
	h, err := m.jobs.Find(job)
	if err != nil {
		return replayplan.Calls{}, err
	}
	c, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return replayplan.Calls{}, err
	}
	defer c.Release()
	return c.ReplayCalls(ctx, statequery.CallQuery{CallFilter: f, Job: c.Job, Limit: limit, Bodies: true})
}

// DecideCalls sends, completes or drops the selected calls that are held in the last checkpoint. It
// returns after the decisions are committed. by names the operator in the job's events.
func (m *Manager) DecideCalls(ctx context.Context, job string, f replayplan.CallFilter, d replayplan.CallDecision, by string) (replayplan.DecidedCalls, error) {
	var none replayplan.DecidedCalls
	h, err := m.jobs.Find(job)
	if err != nil {
		return none, err
	}
	if err := d.Check(); err != nil {
		return none, badDecision(err.Error())
	}
	queries, err := m.decisions(ctx, h, f, d)
	if err != nil {
		return none, err
	}
	gone, err := decide(ctx, h, queries, fmt.Sprintf("%s %d held call(s), requested by %s", d.Action, len(queries), by), "list the held calls again", func(string) {})
	if err != nil {
		return none, err
	}
	return replayplan.DecidedCalls{Decided: len(queries) - gone, Gone: gone}, nil
}

// decide records an event, and then commits decisions in their order. It passes the action of each
// to decided, and counts those whose calls were no longer held. advice is for a partial failure.
func decide(ctx context.Context, h *master.Handle, queries []wire.Query, event, advice string, decided func(action string)) (gone int, _ error) {
	if len(queries) == 0 {
		return 0, nil
	}
	if err := h.RecordEdit(ctx, Event{Kind: eventlog.CallsDecided, Detail: event}); err != nil {
		return 0, err
	}
	for len(queries) > 0 {
		n := 0
		for size := 0; n < min(len(queries), batchDecisions) && size < batchBodyBytes; n++ {
			size += len(queries[n].Edits[0].Call.Body)
		}
		answers, err := h.EditInOrder(ctx, queries[:n], ownersLimit)
		if err != nil {
			return gone, status.Partial(err, "some calls may have been decided; "+advice)
		}
		for i, a := range answers {
			if len(a.State) == 1 && a.State[0].Present {
				decided(queries[i].Edits[0].Call.Action)
			} else {
				gone++
			}
		}
		queries = queries[len(answers):]
	}
	return gone, nil
}

func badDecision(problem string) error {
	return status.Error(status.Invalid, "bad-decision", "invalid decision", problem+"; nothing was changed")
}

func unknownCall(detail string) error {
	return status.Error(status.NotFound, "unknown-call", "no such held call", detail)
}

func undeclaredService(h *master.Handle, service string) string {
	return fmt.Sprintf("job %s no longer declares the service %q; deploy it again, or complete or drop its calls", h.Name, service)
}

func decisionQuery(held *stored.Entry, d replayplan.CallDecision) wire.Query {
	edit := &wire.CallEdit{Name: slices.Clone(held.Key), CallDecision: d}
	return wire.Query{Function: held.Function, Key: slices.Clone(held.Owner), Edits: []wire.Value{{Call: edit}}}
}

func serviceOf(held *stored.Entry) string {
	call, _ := held.Delayed.Call() // EachHeldCall has decoded it
	return call.Service
}

// decisions returns a query for each selected call. Every ID in the filter must select one.
func (m *Manager) decisions(ctx context.Context, h *master.Handle, f replayplan.CallFilter, d replayplan.CallDecision) (queries []wire.Query, _ error) {
	c, err := m.snapshots.Open(ctx, h, "")
	if err != nil {
		return nil, err
	}
	defer c.Release()
	missing, removed := slices.Clone(f.IDs), ""
	err = c.EachHeldCall(ctx, f, func(e *stored.Entry) {
		if service := serviceOf(e); c.Job.Service(service) == nil {
			removed = service
		}
		missing = slices.DeleteFunc(missing, func(id string) bool { return id == string(e.Delayed.Token) })
		queries = append(queries, decisionQuery(e, d))
	})
	if err == nil && len(missing) > 0 {
		err = unknownCall(fmt.Sprintf(
			"no held call of job %s that meets the other conditions has the ID %.200q; nothing was changed; see weir calls list %[1]s", h.Name, strings.Join(missing, ", ")))
	}
	if err == nil && removed != "" && d.Action == replayplan.Send {
		err = badDecision(undeclaredService(h, removed))
	}
	return queries, err
}
