package integration_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/offsetplan"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func (i *installation) setOffsets(change offsetplan.OffsetChange) offsetplan.JobOffsets {
	i.t.Helper()
	view, err := i.Jobs.SetOffsets(i.t.Context(), "job", change)
	i.must(view, err)
	time.Sleep(2 * time.Second)
	return view
}

func (i *installation) returnTo(point uint64) {
	i.t.Helper()
	request := jobmanager.RestoreRequest{At: fmt.Sprint(point)}
	request.RepeatedOutput = replayplan.Publish
	i.must(i.Jobs.Restore(i.t.Context(), "job", request))
	time.Sleep(5 * time.Second)
}

func (o *outside) wantPayments(want int) {
	o.t.Helper()
	if got := o.takePayments(); got != want {
		o.t.Fatalf("%d payments; want %d", got, want)
	}
}

func TestTheLaterCallsOfRecordsThatAreReadAgainAreHeld(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		i := o.install(0)
		i.Deploy(i.planning(functions.Release070))
		o.send("now", "pay")
		o.send("later", "30h pay")
		o.wantPayments(1)

		if view := i.setOffsets(offsetplan.OffsetChange{To: "earliest"}); view.Repeated != 2 || !view.HoldsCalls {
			t.Fatalf("got %+v; want 2 repeated records and held calls", view)
		}
		i.settles("job", "now")
		i.acknowledge()
		o.send("new", "1h pay")
		i.must(i.Jobs.Restart(t.Context(), "job"))
		time.Sleep(31 * time.Hour)
		o.wantPayments(2) // of new, and the first timer of later
		i.settles("job", "later")
	})
}

func TestARestoreKnowsThatOffsetsWereSetBack(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		i := o.install(0)
		job := i.planning(functions.Release070)
		job.RestorePoints = functions.RestorePoints{KeepInput: true}
		i.Deploy(job)
		time.Sleep(time.Second)
		point, err := i.Jobs.CreateRestorePoint(t.Context(), "job", "")
		i.must(point, err)
		o.send("a", "pay")
		o.wantPayments(1)

		i.must(i.Jobs.Cancel(t.Context(), "job"))
		i.setOffsets(offsetplan.OffsetChange{To: "earliest"})
		i.returnTo(point.Checkpoint)
		o.wantPayments(0)
		o.send("b", "pay")
		o.wantPayments(1)
	})
}

func TestSkippedRecordsAreReadAfterAnUndo(t *testing.T) {
	backupTest(t, func(t *testing.T, o *outside) {
		i := o.install(0)
		job := i.planning(functions.Release070)
		job.RestorePoints = functions.RestorePoints{KeepInput: true}
		i.Deploy(job)
		o.send("a", "pay")
		i.must(i.Jobs.Cancel(t.Context(), "job"))
		o.send("skipped", "pay")
		view := i.setOffsets(offsetplan.OffsetChange{To: "latest"})
		if view.Skipped != 1 || view.HoldsCalls {
			t.Fatalf("got %+v; want 1 skipped record", view)
		}
		i.must(i.Jobs.Resume(t.Context(), "job"))
		time.Sleep(2 * time.Second)
		o.wantPayments(1)

		i.returnTo(view.Undo)
		calls, err := i.Jobs.HeldCalls(t.Context(), "job", replayplan.CallFilter{}, 10)
		if err != nil || len(calls.Held) != 1 || calls.Held[0].Key != "skipped" {
			t.Fatalf("got %+v, %v; want the call of the skipped record", calls, err)
		}
	})
}

func TestTheHoldingFollowsTheOffsets(t *testing.T) {
	for name, away := range map[string]time.Duration{"renamed": 0, "removed": time.Hour, "removed for 8 days": 8 * 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			backupTest(t, func(t *testing.T, o *outside) {
				i := o.install(0)
				i.Deploy(i.planning(functions.Release070))
				o.send("a", "pay")
				o.wantPayments(1)
				i.must(i.Jobs.Cancel(t.Context(), "job"))
				i.setOffsets(offsetplan.OffsetChange{To: "earliest"})

				next := i.planning(functions.Release070)
				if in := &next.Ingresses[0]; away == 0 {
					in.ID, in.KeepOffsetsOf = "renamed", []string{in.ID}
					i.Deploy(next)
				} else {
					next.Ingresses = nil
					i.Deploy(next)
					time.Sleep(2 * time.Second)
					i.acknowledge()
					i.must(i.Jobs.Cancel(t.Context(), "job"))
					time.Sleep(away)
					i.must(i.Jobs.Resume(t.Context(), "job"))
					i.Call("t/planner", "c", "") // a checkpoint drops an expired report
					i.must(i.Jobs.Rollback(t.Context(), "job"))
				}
				time.Sleep(5 * time.Second)
				o.wantPayments(0)
				calls, err := i.Jobs.HeldCalls(t.Context(), "job", replayplan.CallFilter{}, 10)
				if err != nil || len(calls.Held) != 1 {
					t.Fatalf("got %+v, %v; want 1 held call", calls, err)
				}
				o.send("b", "pay")
				o.wantPayments(1)
			})
		})
	}
}
