package jobmanager

import (
	"context"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/autoscale"
	"github.com/weir-run/weir/runtime/jobmanager/internal/graph"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
)

type (
	// GraphView is the dataflow of a job. It may have cycles.
	GraphView = graph.GraphView
	// GraphNode is a source, a processing stage or an egress.
	GraphNode = graph.GraphNode
	// GraphEdge is a declared or observed connection between nodes.
	GraphEdge = graph.GraphEdge
	// GraphTask is how one task spent its time.
	GraphTask = graph.GraphTask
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
func (o *observer) Graph(ctx context.Context, name string) (GraphView, error) {
	h, err := o.jobs.Find(name)
	if err != nil {
		return GraphView{}, err
	}
	samples := o.measure(ctx, h)
	info, err := h.Inspect(ctx)
	if err != nil {
		return GraphView{}, err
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
func (o *observer) measure(ctx context.Context, h *master.Handle) *graphSamples {
	r, last, next := h.Tasks.Route(), o.of(h).graph.Load(), &graphSamples{}
	switch {
	case r == nil:
		return nil
	case last == nil || last.now.Attempt != r.Attempt || time.Since(last.now.At) > maxGraphWindow:
		next.before = h.Sample(ctx, "")
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(firstGraphWindow):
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
