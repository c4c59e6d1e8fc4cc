package loading

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// ReplayMark marks the messages of a replay. No ingress has such an ID.
const ReplayMark = "replay of "

// KeptInput stands for an ingress in the replay of the input log. No ingress has such an ID.
const KeptInput = "kept input"

// Round stands for an ingress in the load that keeps the tasks of that replay together. Its HeldAt is the
// time of the next entry. Its stage is LoadReading while messages can run, LoadProcessing while only
// service calls or retries are pending, and otherwise LoadDone.
const Round = "round of kept input"

// HeldCalls stands for an ingress in a load that is always done. Its Remaining counts the tasks with a call
// that pauses timers, and not those calls, because each change makes all tasks read their paused timers again.
const HeldCalls = "held calls of a replay"

// HoldsInput reports whether new input must wait for the replay of the input log.
func HoldsInput(loads checkpoint.Loads) bool {
	return ReplayStage(loads, KeptInput) == checkpoint.LoadReading
}

// Replay returns the load of an ingress that a restore has rewound.
//
// Its records may cancel timers and renew values that are overdue by now. So until all replays are
// done, timers and expiry see the time heldAt, in Unix ms. New deadlines still count from the wall
// clock, or they would all pass at the end of the replay.
func Replay(ingress string, heldAt int64) checkpoint.Load {
	return checkpoint.Load{Ingress: ReplayMark + ingress, HeldAt: heldAt}
}

// Replayed returns the ingress of a load, and whether the load is an unfinished replay.
func Replayed(load checkpoint.Load) (ingress string, pending bool) {
	ingress, ok := strings.CutPrefix(load.Ingress, ReplayMark)
	return ingress, ok && load.Stage != checkpoint.LoadDone
}

// ReplayStage returns the stage of an ingress's replay, which is LoadDone if it has none.
func ReplayStage(loads checkpoint.Loads, ingress string) checkpoint.LoadStage {
	if load := loads.Of(ReplayMark + ingress); load.Ingress != "" {
		return load.Stage
	}
	return checkpoint.LoadDone
}

// HeldAt returns the time at which a replay holds timers and expiry, or 0.
func HeldAt(loads checkpoint.Loads) int64 {
	for _, load := range loads {
		if _, pending := Replayed(load); pending {
			return load.HeldAt
		}
	}
	return 0
}

// Cutoff returns the time up to which the values of a checkpoint have expired.
func Cutoff(m *checkpoint.Manifest, now int64) int64 { return min(now, cmp.Or(HeldAt(m.Loads), now)) }

// AfterRestore returns the loads of a job that returns from the checkpoint replaced to point.
func AfterRestore(job *functions.Job, point, replaced *checkpoint.Manifest) checkpoint.Loads {
	loads := slices.DeleteFunc(slices.Clone(point.Loads), func(l checkpoint.Load) bool {
		return strings.HasPrefix(l.Ingress, ReplayMark) && l.Ingress != ReplayMark+KeptInput
	})
	for i := range job.Ingresses {
		if in := &job.Ingresses[i]; HasEnd(in) && rewinds(job, in.ID, point, replaced) {
			loads = append(loads, Replay(in.ID, Cutoff(point, point.Time.UnixMilli())))
		}
	}
	return loads
}

// rewinds reports whether the job may have read records of an ingress that follow point.
func rewinds(job *functions.Job, ingress string, point, replaced *checkpoint.Manifest) bool {
	if replaced == nil || replaced.Totals == nil || point.Totals == nil {
		return true
	}
	for id, totals := range replaced.Totals.Ingresses {
		known := slices.ContainsFunc(job.Ingresses, func(in functions.Ingress) bool { return in.ID == id }) ||
			slices.ContainsFunc(job.Schedules, func(s functions.Schedule) bool { return s.ID == id })
		if !known && totals.Read != point.Totals.Ingresses[id].Read { // it may be this ingress, renamed
			return true
		}
	}
	interrupted := min(ReplayStage(point.Loads, ingress), ReplayStage(replaced.Loads, ingress)) != checkpoint.LoadDone
	return interrupted || replaced.Totals.Ingresses[ingress].Read != point.Totals.Ingresses[ingress].Read
}
