package api

import (
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// LoadingView is the progress of an ingress that other inputs wait for.
type LoadingView struct {
	Ingress    string   `json:"ingress"`
	Stage      string   `json:"stage" doc:"waiting (for another ingress), reading, or processing (the messages that the records caused)."`
	Read       uint64   `json:"read" doc:"Records that the ingress has read in all attempts."`
	Remaining  int64    `json:"remaining,omitempty" doc:"Estimate of the unread initial records. Absent if it is unknown."`
	Holds      []string `json:"holds,omitempty" doc:"IDs of the ingresses, schedules and webhooks that wait for it."`
	HoldsHTTP  bool     `json:"holdsHttp,omitempty" doc:"True if HTTP requests are refused until it is loaded."`
	HoldsClock bool     `json:"holdsClock,omitempty" doc:"True if a restore has rewound it, so that timers and expiry wait for it."`

	HoldsTimers bool `json:"holdsTimers,omitempty" doc:"True if timers wait for it after a start. Without an ingress, they wait for the number of messages and service calls in remaining."`
}

// NewLoadingViews describes the awaited ingresses that are not loaded in a checkpoint.
func NewLoadingViews(job *functions.Job, m *checkpoint.Manifest) (views []LoadingView) {
	for _, load := range m.Loads {
		if id, pending := loading.Replayed(load); pending {
			view := newLoadingView(job, m, id, load)
			view.HoldsClock, view.HoldsHTTP = true, id == loading.KeptInput && loading.HoldsInput(m.Loads) || loading.HasTTL(job) && (loading.ReplaysBackup(m.Loads) || rules.ReplaysKeepExpiry.In(job))
			if id == loading.KeptInput && len(m.Replay.Cursors) > 0 {
				view.Read = uint64(slices.Min(slices.Collect(maps.Values(m.Replay.Cursors))))
			}
			views = append(views, view)
		}
		if id, ok := loading.Backlogged(load); ok {
			view := newLoadingView(job, m, id, load)
			view.HoldsTimers = true
			views = append(views, view)
		}
	}
	if load, pending := loading.CatchingUp(m.Loads); pending && load.Stage == checkpoint.LoadProcessing {
		view := newLoadingView(job, m, "", load)
		view.HoldsTimers = true
		views = append(views, view)
	}
	for _, id := range m.Loads.Pending(job.Awaited()) {
		view := newLoadingView(job, m, id, m.Loads.Of(id))
		view.HoldsHTTP = slices.Contains(job.HTTP.After, id)
		for _, input := range slices.Sorted(maps.Keys(job.InputsAfter)) {
			if slices.Contains(job.InputsAfter[input], id) {
				view.Holds = append(view.Holds, input)
			}
		}
		views = append(views, view)
	}
	return views
}

func newLoadingView(job *functions.Job, m *checkpoint.Manifest, id string, load checkpoint.Load) LoadingView {
	view := LoadingView{Ingress: id, Stage: "reading", Remaining: load.Remaining}
	if load.Stage == checkpoint.LoadProcessing {
		view.Stage = "processing"
	} else if len(m.Loads.Pending(job.InputsAfter[id])) > 0 {
		view.Stage = "waiting"
	}
	if m.Totals != nil {
		view.Read = m.Totals.Ingresses[id].Read
	}
	return view
}
