package statequery

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/held"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/runtime/internal/inputlog"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/internal/stored/sentcall"
)

const (
	// lateWorkMargin is how much longer than at first the calls and messages after a decision may take.
	// They need a limit, because a function can poll a service forever.
	lateWorkMargin = time.Hour
	// lateQueueBytes limits the search for such messages. A longer queue counts as having one.
	lateQueueBytes = 64 << 20
)

var replayedWork = stored.Filter{Kinds: []*stored.Kind{stored.Timer, stored.ServiceCall, stored.DecidedCall, stored.DivergedRun}}

// followUp collects the work that a replay had to leave for after the result of a held or slow call.
type followUp struct {
	timer    bool  // one that had fired before the restore is set
	late     bool  // a call, a message or a suspended run follows from such a result
	lastStep int64 // the restore or its last decision, in Unix ms
}

// stillRepeats reports whether a job that holds no call is still on its way through the work from
// before the restore, and so may yet make the calls that the replay has not made.
func (c *Snapshot) stillRepeats(ctx context.Context) (bool, error) {
	f := followUp{lastStep: c.Manifest.Report.Time}
	if err := c.Scan(ctx, replayedWork, f.addGroup); err != nil || f.timer {
		return f.timer, err
	}
	if time.Since(time.UnixMilli(f.lastStep+c.Manifest.Report.Rewound)) > lateWorkMargin {
		return false, nil
	}
	whole, err := c.Queued(ctx, lateQueueBytes, func(m *functions.Message) { f.late = f.late || identity.TrailIn(m.Ext).Late() })
	return f.late || !whole, err
}

func (f *followUp) addGroup(group stored.Group) error {
	type timer struct {
		function     functions.TypeName
		owner, cause string // without the delay, which can be random or depend on the clock
	}
	timerOf := func(e *stored.Entry, cause []byte) timer {
		return timer{e.Function, string(e.Owner), string(identity.Without(cause, tags.Delay))}
	}
	var set []timer
	missed := map[timer]bool{}
	for e := range group {
		switch e.Kind {
		case stored.DivergedRun:
			if cause, ok := bytes.CutPrefix(e.Item, []byte(sentcall.MissedItem)); ok {
				missed[timerOf(e, cause)] = true
			}
		case stored.DecidedCall:
			d, err := sentcall.Parse[sentcall.Decided](e.Value)
			if err != nil {
				return e.Damaged()
			}
			f.lastStep = max(f.lastStep, d.At)
		case stored.ServiceCall:
			review, err := e.Delayed.Review()
			if err != nil {
				return e.Damaged()
			}
			f.late = f.late || len(review.Earlier) > 0 || identity.TrailIn(e.Delayed.Message.Ext).Late()
		case stored.Timer:
			ext := e.Delayed.Message.Ext
			if step, ok := held.StepIn(ext); ok && step.Number == 0 { // the run is suspended
				f.late = f.late || identity.TrailIn(ext).Late()
				continue
			}
			f.timer = f.timer || e.Delayed.FiredBefore()
			set = append(set, timerOf(e, inputlog.AppendCause(nil, &e.Delayed.Entry)))
		}
	}
	f.timer = f.timer || slices.ContainsFunc(set, func(t timer) bool { return missed[t] })
	return nil
}
