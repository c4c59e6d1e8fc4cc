package executor

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/firings"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
)

func (a *applier) checkEventTime(caller *plan.Function, op *effect) error {
	switch {
	case op.Delay < 0 || op.Delay > functions.EndOfTime:
		return fmt.Errorf("event time of %d ms is outside the years 1970 to 9999", op.Delay)
	case op.Kind == abi.Punctuate && !caller.Step:
		return errors.New("only a step can emit a watermark")
	case op.Kind != abi.At:
		return nil
	case caller.EventTime == nil:
		return fmt.Errorf("%s set an event-time timer, but is not registered as an event-time function", caller.Name)
	case len(op.Topic) > abi.MaxToken:
		return checkToken(op.Topic)
	}
	return a.checkSend(op)
}

// addWatermark gives a message to an event-time function its watermark. The message must be encoded
// before the next call.
func (x *Executor) addWatermark(m *functions.Message, to *abi.Message) {
	if x.scope.Plan.Functions[m.Target].EventTime != nil {
		x.applier.ext = append(abi.AppendWatermark(x.applier.ext[:0], x.scope.Watermark(m.Target)), to.Ext...)
		to.Ext = x.applier.ext
	}
}

// countLate counts the late messages of a batch.
func countLate(s *scope.Scope, b *batch.Batch) {
	for i := range b.Len {
		if countsAsLate(s, &b.Messages[i]) {
			s.Late++
		}
	}
}

// uncountLate reverts countLate for a message that did not run, and will join another batch.
func uncountLate(s *scope.Scope, m *functions.Message) {
	if s.Late > 0 && countsAsLate(s, m) {
		s.Late--
	}
}

// countsAsLate excludes retries, firings, final passes, and an address's messages to itself.
func countsAsLate(s *scope.Scope, m *functions.Message) bool {
	return m.Time <= s.Watermark(m.Target) && s.Plan.Functions[m.Target].EventTime != nil &&
		m.Attempts == 0 && m.Kind != functions.KindMigrate && (m.Sender != m.Target || string(m.SenderKey) != string(m.Key)) &&
		(s.Plan.Functions[m.Target].Windows == nil || !firings.IsFiring(m)) &&
		firings.Chains{Scope: s}.MarkOf(m).Stage != window.Pass
}
