package restores

import (
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/internal/shared/replayplan"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// RestoreView describes a restore, or its plan.
type RestoreView struct {
	DryRun   bool             `json:"dryRun"`
	Point    snapshots.Moment `json:"point"`
	Version  int              `json:"version" doc:"Version that runs afterwards."`
	Previous int              `json:"previous" doc:"Version that ran before."`
	Starts   bool             `json:"starts,omitempty" doc:"True if the job was not running. A restore starts it."`

	Reread       map[string]int64  `json:"reread" doc:"By ingress, the number of records that are read again, or -1 if it is unknown."`
	NewSnapshots []string          `json:"newSnapshots,omitempty" doc:"Ingresses that cannot rewind, and read all of their source again."`
	Egresses     []string          `json:"egresses,omitempty" doc:"Egresses that get the output of repeated work again."`
	Services     []string          `json:"services,omitempty" doc:"Services that repeated work calls again."`
	Schedules    map[string]string `json:"schedules,omitempty" doc:"By schedule, its policy for the runs since the point, which count as missed."`
	DueTimers    int64             `json:"dueTimers,omitempty" doc:"Timers in the point that are due by now. Only a dry run counts them."`
	PendingCalls int64             `json:"pendingCalls,omitempty" doc:"Service calls in the point, which are sent again or held. Only a dry run counts them."`
	Lost         []string          `json:"lost" doc:"Input since the point that was acknowledged and cannot be replayed."`
	Erasures     int               `json:"erasures,omitempty" doc:"Erasures since the point. Their keys are removed from the restored state."`

	AcceptedFields []api.AcceptedPair `json:"acceptedFields,omitempty" doc:"Pairs of fields that were accepted since the point. They stay accepted."`

	HoldsCalls   bool     `json:"holdsCalls,omitempty" doc:"True if the service calls of replayed input wait for a decision, unless they are safe to repeat."`
	RememberKeys []string `json:"rememberKeys,omitempty" doc:"With holdsCalls, the services that have remembersKeys. An identical successful call to them is sent again."`
	RepeatsCalls bool     `json:"repeatsCalls,omitempty" doc:"True if no call is held, so one can take effect twice. With kept input or compatibility 0.6.0, the restore needs acceptRepeats."`

	RereadsErased bool           `json:"rereadsErased,omitempty" doc:"True if input from before an erasure may be read again, so that the restore needs erasedRecords."`
	ErasedRecords erased.Records `json:"erasedRecords,omitempty" enum:"skip,read" doc:"What happens to the erased keys' records in that input."`

	HoldsClock    bool  `json:"holdsClock,omitempty" doc:"True if timers and expiry wait for the input that is read again. A record that first came after a deadline then comes before it."`
	ExpiredValues int64 `json:"expiredValues,omitempty" doc:"Values and collection entries in the point whose time to live has passed since. Only a dry run counts them."`

	Replay    *replayplan.ReplayPlan `json:"replay,omitempty" doc:"Absent unless the job keeps its input."`
	Versioned []string               `json:"versioned,omitempty" doc:"Egresses whose versionColumn drops writes if the restore lowers a version, unless ignoreVersions is set."`

	Report *replayplan.RestoreReport `json:"report,omitempty" doc:"What the replay has done differently so far. Absent without a replay, or if it cannot be read."`

	Undo    uint64 `json:"undo,omitempty" doc:"Restore point with the state that was replaced."`
	Waiting string `json:"waiting,omitempty" doc:"What the restored job is waiting for."`

	DeploymentPlan *deployplan.Plan `json:"deploymentPlan,omitempty" doc:"How the point's version differs from the current one."`
}

func describe(info *master.Info, then *snapshots.Snapshot, target *registry.Version) RestoreView {
	job, current := &target.Job, &info.Version.Job
	view := RestoreView{
		Point: then.Moment(), Version: target.Number, Previous: info.Record.Current, Starts: info.Stopped != nil,
		Reread: map[string]int64{}, Schedules: map[string]string{},
		HoldsClock: loading.HeldAt(loading.AfterRestore(job, then.Manifest, info.Manifest)) != 0,
	}
	for i := range job.Ingresses {
		view.Reread[job.Ingresses[i].ID] = readSince(then.Manifest, info.Manifest, job.Ingresses[i].ID)
	}
	for i := range job.Schedules {
		view.Schedules[job.Schedules[i].ID] = string(job.Schedules[i].Missed)
	}
	for i := range job.Egresses {
		view.Egresses = append(view.Egresses, job.Egresses[i].ID)
	}
	for i := range job.Services {
		view.Services = append(view.Services, job.Services[i].ID)
	}
	view.Lost = []string{"HTTP requests", "state edits, imports, redrives and workflow commands"}
	for _, hook := range slices.Concat(job.Webhooks, current.Webhooks) {
		if text := "events of webhook " + hook.ID; !slices.Contains(view.Lost, text) {
			view.Lost = append(view.Lost, text)
		}
	}
	if keepsInput(info, then) {
		view.Lost, view.HoldsClock = []string{"imports and restores of keys"}, true
	}
	for i := range current.Ingresses {
		id := current.Ingresses[i].ID
		if !slices.ContainsFunc(job.Ingresses, func(in functions.Ingress) bool { return in.ID == id }) {
			text := "records of the removed ingress " + id
			if start := current.Ingresses[i].Start.Type; start == "latest" || start == "group-offsets" {
				text += " (to read them again, add it back with the startupPosition earliest or date, not " + start + ")"
			}
			view.Lost = append(view.Lost, text)
		}
	}
	return view
}

// readSince returns the records that an ingress has read between two checkpoints, or -1.
func readSince(then, now *checkpoint.Manifest, ingress string) int64 {
	if now == nil || now.Totals == nil || then.Totals == nil {
		return -1
	}
	return max(0, int64(now.Totals.Ingresses[ingress].Read)-int64(then.Totals.Ingresses[ingress].Read))
}

// countPending counts the point's service calls, and the deadlines that have passed since.
func countPending(ctx context.Context, then *snapshots.Snapshot, view *RestoreView) error {
	now, since := time.Now().UnixMilli(), loading.Cutoff(then.Manifest, then.Manifest.Time.UnixMilli())
	countExpired := func(expires int64) {
		if expires != 0 && expires <= now {
			view.ExpiredValues++
		}
	}
	kinds := []*stored.Kind{stored.Timer, stored.WindowTimer, stored.ServiceCall, stored.Value, stored.Item, stored.Remote, stored.BroadcastItem, stored.OperatorItem}
	var remote statefun.Values
	return then.ScanUnpaced(ctx, stored.Filter{Kinds: kinds}, since, stored.Each(func(e *stored.Entry) (err error) {
		switch e.Kind {
		case stored.ServiceCall:
			view.PendingCalls++
		case stored.Timer, stored.WindowTimer:
			if !e.Delayed.Event && e.Delayed.Due <= now {
				view.DueTimers++
			}
		case stored.Remote:
			err = remote.Decode(e.Value, since)
			for _, v := range remote {
				countExpired(v.Expires)
			}
		default:
			if e.Kind.Regroup != stored.Replicated || e.Group == 0 {
				countExpired(e.Expires)
			}
		}
		return err
	}))
}
