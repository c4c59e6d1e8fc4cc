package observe

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/autoscale"
	"github.com/weir-run/weir/runtime/jobmanager/internal/graph"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

const (
	// graphWindow is how long a measurement is reused, so that many clients cost as much as one.
	graphWindow = time.Second
	// maxGraphWindow is the age above which a sample is too old to be the base of a rate.
	maxGraphWindow = 30 * time.Second
	// firstGraphWindow is how long a request measures if there is no recent sample.
	firstGraphWindow = 250 * time.Millisecond
)

// graphSamples are the two latest samples of one attempt.
type graphSamples struct{ before, now *autoscale.Sample }

// Graph returns a job's nodes and edges with their current load.
func (o *Observer) Graph(ctx context.Context, name string) (graph.GraphView, error) {
	h, err := o.jobs.Find(name)
	if err != nil {
		return graph.GraphView{}, err
	}
	samples := o.measure(ctx, h)
	info, err := h.Inspect(ctx)
	if err != nil {
		return graph.GraphView{}, err
	}
	var now, before []wire.TaskLoad
	switch m := info.Manifest; {
	case m == nil || m.Version != info.Record.Current: // the counts refer to other nodes
	case samples != nil && samples.now.Attempt == info.Attempt:
		now, before = samples.now.Load.Tasks, samples.before.Load.Tasks
	case m.Final:
		now = info.FinalLoad
	}
	view := graph.Build(&info.Version.Version, now, before)
	if now != nil {
		view.Attempt = info.Attempt.Attempt
	}
	return view, nil
}

// measure returns recent samples, or nil if the tasks are not running or do not respond.
func (o *Observer) measure(ctx context.Context, h *master.Handle) *graphSamples {
	r, last, next := h.Tasks.Route(), o.of(h).graph.Load(), &graphSamples{}
	switch {
	case r == nil:
		return nil
	case last == nil || last.now.Attempt != r.Attempt || time.Since(last.now.At) > maxGraphWindow:
		next.before = h.Sample(ctx, "")
		if !backoff.Sleep(ctx, firstGraphWindow) {
			return nil
		}
	case time.Since(last.now.At) < graphWindow:
		return last
	default:
		next.before = last.now
	}
	if next.now = h.Sample(ctx, ""); !next.now.Follows(next.before) {
		return nil
	}
	o.of(h).graph.Store(next)
	return next
}

const (
	// minHeatWindow is how long the first request measures.
	minHeatWindow = time.Second
	hotKeys       = 20
)

// KeyHeat estimates how a job's recent invocations are spread over its keys.
type KeyHeat struct {
	Seconds float64     `json:"seconds" doc:"Period that was measured. It is 0 if the tasks are not running or did not all respond."`
	Groups  []GroupHeat `json:"groups" doc:"All key groups, in order."`
	Keys    []HotKey    `json:"keys" doc:"Up to 20 keys, the hottest first. Under evenly spread load it may be empty."`
}

// GroupHeat is the load of a key group.
type GroupHeat struct {
	Group int     `json:"group"`
	Task  int     `json:"task"`
	Rate  float64 `json:"rate" doc:"Invocations per second."`
}

// HotKey is the load of an address.
type HotKey struct {
	wire.KeyAddress
	Group int     `json:"group"`
	Rate  float64 `json:"rate" doc:"Invocations per second."`
	Share float64 `json:"share" doc:"Share of the job's invocations, from 0 to 1."`
}

// Heat returns the load of a job's key groups and hottest keys.
func (o *Observer) Heat(ctx context.Context, name string) (KeyHeat, error) {
	h, err := o.jobs.Find(name)
	if err != nil {
		return KeyHeat{}, err
	}
	tasks := pollHeat(ctx, h)
	if len(tasks) > 0 && tasks[0].Seconds < minHeatWindow.Seconds() {
		backoff.Sleep(ctx, minHeatWindow)
		tasks = pollHeat(ctx, h)
	}
	info, err := h.Inspect(ctx)
	if err != nil {
		return KeyHeat{}, err
	}
	return mergeHeat(&info.Version.Version, tasks), nil
}

// pollHeat returns the estimates of all tasks, or nil.
func pollHeat(ctx context.Context, h *master.Handle) (tasks []wire.Heat) {
	r := h.Tasks.Route()
	if r == nil {
		return nil
	}
	for _, a := range h.Tasks.Poll(ctx, r, wire.Query{Heat: true}) {
		tasks = append(tasks, a.Heat...)
	}
	if len(tasks) != len(r.Places) {
		return nil
	}
	return tasks
}

func mergeHeat(v *wire.Version, tasks []wire.Heat) KeyHeat {
	groups, total := v.Job.KeyGroups, 0.0
	heat := KeyHeat{Groups: make([]GroupHeat, groups), Keys: []HotKey{}}
	for g := range heat.Groups {
		heat.Groups[g] = GroupHeat{Group: g, Task: functions.Owner(functions.KeyGroup(g), groups, v.Job.Parallelism)}
	}
	for _, t := range tasks {
		if t.Seconds <= 0 || t.FirstGroup+len(t.Groups) > groups {
			continue
		}
		heat.Seconds = max(heat.Seconds, t.Seconds)
		for i, n := range t.Groups {
			heat.Groups[t.FirstGroup+i].Rate = float64(n) / t.Seconds
			total += float64(n) / t.Seconds
		}
		for _, k := range t.Keys {
			if int(k.Function) < len(v.Dictionary.Functions) {
				heat.Keys = append(heat.Keys, HotKey{
					KeyAddress: wire.NewKeyAddress(v.Dictionary.Functions[k.Function], k.Key),
					Group:      int(functions.GroupOf(functions.Hash(k.Key), groups)), Rate: float64(k.Count) / t.Seconds,
				})
			}
		}
	}
	slices.SortFunc(heat.Keys, func(a, b HotKey) int { return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Key, b.Key)) })
	heat.Keys = heat.Keys[:min(len(heat.Keys), hotKeys)]
	for i, k := range heat.Keys {
		heat.Keys[i].Share = k.Rate / max(total, k.Rate)
	}
	return heat
}
