package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"

	guests "github.com/weir-run/weir/internal/testenv/workflowguest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// With the operation "renames", each release of the job "flows" gives the field of a price another name,
// and each run asks for a price after its sleep. An operator accepts the pairs that have paused runs.
const priceType = "flows/price"

func priceField(release int) string { return fmt.Sprint("price", release) }

func priceFunction(release int) runtimetest.Function {
	return runtimetest.Function{Type: priceType, Run: func(c *runtimetest.Call) error {
		c.Reply(fmt.Appendf(nil, `{%q:1}`, priceField(release)))
		return nil
	}}
}

// readPrice decodes a reply as an SDK would, and returns the release that wrote it.
func readPrice(r *guests.Run, release int) (writer int) {
	reply := r.Do(guests.Call(priceType, r.Key, ""))
	if reply.Flags&abi.FlagReport != 0 {
		description := fmt.Appendf(nil, `{"type":"object","properties":{%q:{}}}`, priceField(release))
		r.Write(abi.Record{Kind: abi.RecordRead, Step: reply.Step, Time: reply.Arrival(), Key: description})
	}
	_, _ = fmt.Sscanf(string(reply.Value), `{"price%d"`, &writer) // checkPrice refuses 0
	return writer
}

// acceptRenames accepts the fields that the first paused run names.
func (w *world) acceptRenames(ctx context.Context, jobs *jobmanager.Manager) error {
	c := w.sides.latest(flowsJob)
	if !w.plan.has("renames") || c == nil || c.PausedRuns != nil && *c.PausedRuns == 0 {
		return nil
	}
	page, err := jobs.Workflows().List(ctx, flowsJob, jobmanager.RunFilter{Statuses: []string{"paused"}, Limit: 1})
	if err != nil || len(page.Runs) == 0 {
		return err
	}
	cause := page.Runs[0].Error
	quoted := strings.Split(cause, "'")
	if len(quoted) != 5 {
		w.violate("run-code", "a run has paused: %s", cause)
		return nil
	}
	_, err = jobs.Workflows().Accept(ctx, flowsJob, typeName(waiterType), jobmanager.Acceptance{Ignored: quoted[1:2], Defaulted: quoted[3:4]})
	return err
}

// checkPrice checks that a run has acted on the price of another release only after the pair was accepted.
func (w *world) checkPrice(c *sideCommit, key string, end runEnd) {
	pair := checkpoint.FieldPair{Workflow: typeName(waiterType), Ignored: "$." + priceField(end.writer), Defaulted: "$." + priceField(end.release)}
	switch {
	case !w.plan.has("renames") || end.writer == end.release:
	case slices.Contains(c.Accepted, pair):
		w.reach("rename accepted")
	case !w.keepsCode(max(end.writer, end.release, end.current)): // the job may not have had its compatibility yet
	default:
		w.violate("run-code", "%s has read %s as %s, but only %v are accepted", key, pair.Ignored, pair.Defaulted, c.Accepted)
	}
}
