package ingress

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// recheckMillis is the time after a checkpoint with marked messages until the task asks for another.
// They can disappear without a change, as in a restored segment that has none for this task.
const recheckMillis = 1000

// loadOrder is a source's part in the order that "after" sets; see package loading.
type loadOrder struct {
	waitsFor []string // the source is not polled until these ingresses are loaded
	awaited  bool
	stage    checkpoint.LoadStage // only a commit makes it LoadDone
}

func (o *loadOrder) held() bool { return len(o.waitsFor) > 0 }

// readsInitial reports whether the source's next records count as initial data.
func (o *loadOrder) readsInitial() bool { return o.awaited && o.stage == checkpoint.LoadReading }

// StartLoads holds the sources that wait for others. Call it after all sources are added.
func (rd *Reader) StartLoads(restored checkpoint.Loads) {
	awaited := rd.Scope.Plan.Job.Awaited()
	for i := range rd.Sources {
		in := &rd.Sources[i]
		in.awaited = slices.Contains(awaited, in.spec.ID)
		in.Replaying = rd.Scope.Plan.Shadow == nil // a shadow has its own clock
	}
	rd.CommitLoads(restored)
	rd.Replayer.ResetRound()
}

// CommitLoads adopts the loads of a committed checkpoint, and releases the sources that they allow.
func (rd *Reader) CommitLoads(committed checkpoint.Loads) {
	rd.Scope.Loading, rd.recheckAt = rd.Scope.CatchUp.Active, 0
	for i := range rd.Sources {
		in := &rd.Sources[i]
		wasHeld, stage := in.held(), committed.Of(in.spec.ID).Stage
		in.waitsFor, in.stage = committed.Pending(rd.Scope.Plan.Job.InputsAfter[in.spec.ID]), max(in.stage, stage)
		in.watermarks.SetOrder(in.held(), in.readsInitial())
		rd.Scope.Loading = rd.Scope.Loading || in.awaited && stage != checkpoint.LoadDone
		if stage == checkpoint.LoadProcessing {
			rd.recheckAt = rd.Scope.Steady + recheckMillis
		}
		if wasHeld && !in.held() { // a checkpoint must free the watermark, even if no record follows
			rd.Scope.Changed()
		}
	}
	rd.commitReplay(committed)
}

// CheckLoads reports whether a source has just delivered the last of its initial data. A held source
// never has, even if it is empty, so the inputs after it also wait for those before it.
func (rd *Reader) CheckLoads() (delivered bool) {
	if rd.recheckAt != 0 && rd.Scope.Steady >= rd.recheckAt {
		rd.recheckAt = 0
		rd.Scope.Changed()
	}
	for i := 0; rd.Scope.Loading && i < len(rd.Sources); i++ {
		if in := &rd.Sources[i]; in.readsInitial() && !(rd.Replayer.Holds && in.identity != nil) && in.loaded() {
			in.stage, delivered = checkpoint.LoadProcessing, true
			in.watermarks.SetOrder(false, false)
			rd.Scope.Changed()
		}
	}
	return delivered
}

// pollAwaited reads initial data during the replay of kept input, whose entries may wait for the load.
func (rd *Reader) pollAwaited() error {
	for i := range rd.Sources {
		if in := &rd.Sources[i]; in.readsInitial() && !in.held() && in.identity == nil {
			rd.Replayer.Mark = ""
			if err := rd.poll(in, rd.fetchLimit(), false, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadsAfterReplay reports whether a load can end only after the replay, because its records are kept.
func (s Sources) loadsAfterReplay() bool {
	return s.first(func(in *Source) bool { return in.identity != nil && in.readsInitial() }) != nil
}

// Wait shortens an idle task's sleep so that it wakes when CheckLoads has work.
func (rd *Reader) Wait(wait time.Duration) time.Duration {
	if rd.recheckAt == 0 {
		return wait
	}
	return min(wait, time.Duration(rd.recheckAt-rd.Scope.Steady)*time.Millisecond)
}

// SealLoads returns the task's loads for a snapshot, without regard to pending messages.
func (rd *Reader) SealLoads() (loads checkpoint.Loads) {
	loads = rd.sealBackup(rd.Replayer.Seal())
	for i := range rd.Sources {
		in := &rd.Sources[i]
		if in.Replaying {
			loads = append(loads, in.sealReplay(rd.Scope.HeldAt))
		}
		if in.awaited {
			loads = append(loads, checkpoint.Load{Ingress: in.spec.ID, Topics: loading.Topics(in.spec), Stage: in.stage, Remaining: in.remaining()})
		}
	}
	return loads
}

// remaining estimates the unread initial records. If the ingress cannot, its lag stands in.
func (in *Source) remaining() (records int64) {
	if !in.readsInitial() || in.held() {
		return 0
	}
	if records = router.LoadOf(in.Ingress).Remaining; records == 0 {
		records, _ = in.gauge.Read(time.Now())
	}
	return records
}

// HoldWatermark stops event time while a source is held, so that waiting makes no record late.
// progress may be nil.
func (rd *Reader) HoldWatermark(progress *wire.Progress) {
	if replayed, holds := rd.Replayer.Watermark(); holds && progress != nil {
		progress.Input, progress.Checked = functions.EndOfTime, nil
		progress.Hold(replayed, loading.KeptInput, "a restore replays it", false, 0)
	}
	for i := range rd.Sources {
		if in := &rd.Sources[i]; in.held() && progress != nil {
			progress.Hold(functions.NoWatermark, in.spec.ID, loading.Reason(in.waitsFor), false, 0)
		}
	}
}
