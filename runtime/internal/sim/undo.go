package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// undoShop restores the shop to one of its points. The operator accepts repeats if the plan asks for that.
func (w *world) undoShop() {
	p, choice := w.front.Load(), w.random.IntN(1<<10)
	w.wishFor("undo the shop", func(ctx context.Context, jobs *jobmanager.Manager) error {
		list, err := jobs.RestorePoints(ctx, shopJob)
		if err := p.after("undo", err); err != nil {
			return err
		}
		if len(list.Points) == 0 {
			_, err := jobs.CreateRestorePoint(ctx, shopJob, "")
			return err
		}
		request := jobmanager.RestoreRequest{At: fmt.Sprint(list.Points[choice%len(list.Points)].Checkpoint), DryRun: true}
		if !w.plan.has("noKeptInput") {
			request.RepeatedOutput = replayplan.Publish
		}
		plan, err := jobs.Restore(ctx, shopJob, request)
		if err := p.after("undo", err); err != nil {
			return err
		}
		if plan.RepeatsCalls {
			w.bank.noteWarning()
		}
		request.DryRun, request.AcceptRepeats = false, plan.RepeatsCalls
		_, err = jobs.Restore(ctx, shopJob, request)
		return err
	})
}

// decideSome lets an operator decide the held calls while faults continue.
func (w *world) decideSome() {
	r := rand.New(rand.NewPCG(w.random.Uint64(), 0))
	w.wishFor("decide the held calls", func(ctx context.Context, jobs *jobmanager.Manager) error {
		return w.decide(ctx, jobs, func() string { return pick(r, replayplan.Send, replayplan.Send, replayplan.Complete, replayplan.Drop) })
	})
}

// decideAndAcknowledge lets a hasty operator acknowledge the report right after the decisions. The payments
// that follow the reservations are then still to come, and the bank checks that none is made again.
func (w *world) decideAndAcknowledge() {
	p := w.front.Load()
	w.wishFor("decide the held calls, and acknowledge the report", func(ctx context.Context, jobs *jobmanager.Manager) error {
		if err := p.after("decide", w.decide(ctx, jobs, func() string { return replayplan.Send })); err != nil {
			return err
		}
		time.Sleep(repeatDelay / 4)
		before, err := jobs.RestoreReport(ctx, shopJob, 0)
		if err := p.after("report", err); err != nil || !before.HoldsCalls {
			return err
		}
		if calls := before.Calls; calls.TotalHeld == 0 && calls.TotalUnmade > 0 && calls.Unsettled {
			w.reach("payment not made yet")
		}
		if _, err = jobs.AcknowledgeRestoreReport(ctx, shopJob); err == nil {
			w.reach("undo acknowledged")
		}
		return err
	})
}

// decideRemaining decides the calls that are still held after the faults.
func (w *world) decideRemaining(ctx context.Context, jobs *jobmanager.Manager) error {
	if !w.calm {
		return nil
	}
	return w.decide(ctx, jobs, func() string { return replayplan.Complete })
}

// decide decides each held call. The operator completes only payments that the bank has, and sends
// the call otherwise.
func (w *world) decide(ctx context.Context, jobs *jobmanager.Manager, choose func() (action string)) error {
	p := w.front.Load()
	calls, err := jobs.HeldCalls(ctx, shopJob, replayplan.CallFilter{}, 100)
	for i := range calls.Held {
		if err := p.after("decide", err); err != nil {
			return err
		}
		call, decision := &calls.Held[i], replayplan.CallDecision{Action: choose()}
		if decision.Action == replayplan.Complete && (call.Service != bankID || !w.bank.hasCharged(call.Key)) {
			decision.Action = replayplan.Send
		}
		switch {
		case decision.Action == replayplan.Complete:
			decision.Status = http.StatusOK
		case decision.Action == replayplan.Drop:
		case call.Service == bankID:
			w.bank.noteSend(call.ID)
		default:
			w.mu.Lock()
			w.sentBookings[call.Key]++
			w.mu.Unlock()
		}
		var done replayplan.DecidedCalls
		done, err = jobs.DecideCalls(ctx, shopJob, replayplan.CallFilter{IDs: []string{call.ID}}, decision, "sim")
		if done.Decided > 0 {
			w.reach("held as " + string(call.Reason))
			w.reach("decided: " + decision.Action)
		}
	}
	return err
}
