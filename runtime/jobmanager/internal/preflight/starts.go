package preflight

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// startsRun reports whether a message for a workflow would start a run on the next version's code.
// With tags.Code, it starts a child on the code of its parent.
func startsRun(handler string, m *functions.Message) bool {
	return handler == "" && functions.Ext(m.Ext, tags.Step) == nil && functions.Ext(m.Ext, tags.Cancel) == nil && functions.Ext(m.Ext, tags.Code) == nil
}

// awaitsFirstTurn reports whether the next version will be the first to read a run's input. A task
// checks the input of a run that has continued as new.
func awaitsFirstTurn(run *statequery.Run) bool {
	return (run.Status == workflow.Running || run.Status == workflow.Paused) && !run.HasCode() && run.Generation == 0
}

// addUnstarted offers the inputs of the runs that await their first turn.
func (p *pending) addUnstarted(ctx context.Context, c *Change, state *statequery.Snapshot) error {
	if !c.hasUnstarted {
		return nil
	}
	scan := statequery.RunScan{Workflows: jobspec.Workflows(c.Current), Journals: true, Now: time.Now().UnixMilli()}
	return state.Runs(ctx, scan, func(runs []statequery.Run) error {
		for i := range runs {
			run := &runs[i]
			if next := p.next[run.Workflow]; !awaitsFirstTurn(run) || next == nil || next.Workflow == nil {
				continue // checkRuns reports the runs of a removed workflow
			}
			input, err := run.Input()
			if err != nil {
				return err
			}
			p.add(run.Workflow, "", &functions.Message{Kind: functions.KindRequest, Key: run.Key, Value: input}, true)
		}
		return nil
	})
}

// mayRefuse reports whether the job's rules allow a refusal because of a sample.
func (c *Change) mayRefuse(s *sample) bool {
	return !s.starts || rules.RefuseUnreadStarts.In(c.Next) || c.Rollback && rules.RefuseUnreadStarts.In(c.Current)
}

// echoStart is sample.echo for the input of a workflow. ext has the extensions of the start.
func (f *function) echoStart(ctx context.Context, g *guests, key, input, ext []byte) (echo []byte, cause string, err error) {
	now := time.Now().UnixMilli()
	call := func(batch []byte) (out []byte, trap error) {
		out, trap, err = g.call(ctx, f.module, batch, now, 0)
		return out, cmp.Or(err, trap)
	}
	start := abi.Record{Kind: abi.RecordStart, Time: now, Key: make([]byte, 16), Value: input, Ext: ext}
	echo, rejection := workflow.Echo(workflow.Invoke(call, f.index, key, now), slices.Max(f.Workflow.Versions), start)
	if rejection != nil && err == nil {
		cause = cmp.Or(rejection.Error(), "the module gives no reason")
	}
	return echo, cause, err
}
