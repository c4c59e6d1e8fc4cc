package statequery

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
	"github.com/weir-run/weir/sdk/workflow"
)

const (
	// lateWorkMargin is how much longer than at first the calls and messages after a decision may take.
	// They need a limit, because a function can poll a service forever.
	lateWorkMargin = time.Hour
	// lateQueueBytes limits the search for such messages. A longer queue counts as having one.
	lateQueueBytes = 64 << 20
)

var replayedWork = stored.Filter{Kinds: []*stored.Kind{
	stored.Timer, stored.ServiceCall, stored.UnmadeCall, stored.DecidedCall, stored.DivergedRun, stored.Run,
}}

// followUp collects the work that a replay has left for later.
type followUp struct {
	due      bool  // a timer that had fired before the restore is set, or a run has failed before a call that it had made
	late     bool  // a call, a message or a suspended run follows from the result of a held or slow call
	lastStep int64 // the restore or its last decision, in Unix ms
}

// stillRepeats reports whether a job that holds no call is still on its way through the work from
// before the restore, and so may yet make the calls that the replay has not made.
func (c *Snapshot) stillRepeats(ctx context.Context) (bool, error) {
	f := followUp{lastStep: c.Manifest.Report.Time}
	if err := c.Scan(ctx, replayedWork, f.addGroup); err != nil || f.due {
		return f.due, err
	}
	if time.Since(time.UnixMilli(f.lastStep+c.Manifest.Report.Rewound)) > lateWorkMargin {
		return false, nil
	}
	whole, err := c.Queued(ctx, lateQueueBytes, func(m *functions.Message) { f.late = f.late || identity.TrailIn(m.Ext).Late() })
	return f.late || !whole, err
}

// source identifies a run, or a timer whatever its delay, which can be random or depend on the clock.
type source struct {
	function     functions.TypeName
	owner, cause string
}

func (f *followUp) addGroup(group stored.Group) error {
	var present []source
	unrepeated := map[source]bool{}
	for e := range group {
		var err error
		switch e.Kind {
		case stored.DivergedRun, stored.UnmadeCall:
			var cause []byte
			if cause, err = unrepeatedCause(e); len(cause) > 0 {
				unrepeated[source{e.Function, string(e.Owner), string(cause)}] = true
			}
		default:
			var causes [][]byte
			causes, err = f.add(e)
			for _, cause := range causes {
				present = append(present, source{e.Function, string(e.Owner), string(cause)})
			}
		}
		if err != nil {
			return e.Damaged()
		}
	}
	f.due = f.due || slices.ContainsFunc(present, func(s source) bool { return unrepeated[s] })
	return nil
}

// unrepeatedCause returns the cause of a firing or a call that the replay has not repeated, or nil.
func unrepeatedCause(e *stored.Entry) ([]byte, error) {
	if e.Kind == stored.UnmadeCall {
		call, err := sentcall.Parse[sentcall.Call](e.Value)
		return call.Cause, err
	}
	if cause, found := bytes.CutPrefix(e.Item, []byte(sentcall.MissedItem)); found {
		return cause, nil
	}
	return nil, nil
}

// add takes a decision or pending work. It returns the causes of a timer or of a failing run.
func (f *followUp) add(e *stored.Entry) (causes [][]byte, _ error) {
	switch e.Kind {
	case stored.DecidedCall:
		d, err := sentcall.Parse[sentcall.Decided](e.Value)
		f.lastStep = max(f.lastStep, d.At)
		return nil, err
	case stored.ServiceCall:
		review, err := e.Delayed.Review()
		f.late = f.late || len(review.Earlier) > 0 || identity.TrailIn(e.Delayed.Message.Ext).Late()
		return nil, err
	case stored.Run:
		run, err := workflow.ParseRun(e.Value)
		if run.Status == workflow.Paused || run.Status == workflow.Running && run.Attempts > 0 {
			causes = append(causes, sentcall.RunCause(run.ID))
		}
		return causes, err
	}
	ext := e.Delayed.Message.Ext
	if step, ok := held.StepIn(ext); ok && step.Number == 0 { // the run is suspended
		f.late = f.late || identity.TrailIn(ext).Late()
		return nil, nil
	}
	f.due = f.due || e.Delayed.FiredBefore()
	return inputlog.Causes(&e.Delayed.Entry), nil
}
