package ingress

import (
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/load"
)

// Quiet returns the time of the next scheduled run. It returns nil if the task must not sleep,
// because start offsets are unresolved, an ingress is loading or a bounded source has not ended.
func (rd *Reader) Quiet() *wire.Quiet {
	if rd.Scope.Loading {
		return nil
	}
	q := &wire.Quiet{}
	for i := range rd.Sources {
		in := &rd.Sources[i]
		if !in.resolved || in.spec.Bounded != nil && !in.Ingress.Done() {
			return nil
		}
		if s, ok := in.Ingress.(interface{ Due() time.Time }); ok && !s.Due().IsZero() {
			q.Add(&wire.Quiet{Due: s.Due().UnixMilli()})
		}
	}
	return q
}

// nodeOf returns the graph node of the ingress or schedule with an ID.
func nodeOf(job *functions.Job, id string) wire.Node {
	if i := slices.IndexFunc(job.Schedules, func(s functions.Schedule) bool { return s.ID == id }); i >= 0 {
		return wire.Node{Kind: wire.NodeSchedule, Index: uint16(i)}
	}
	i := slices.IndexFunc(job.Ingresses, func(in functions.Ingress) bool { return in.ID == id })
	return wire.Node{Kind: wire.NodeIngress, Index: uint16(i)}
}

// countFetch counts a fetch on the edges to its targets.
func (rd *Reader) countFetch(in *Source, fetch *router.Fetch) {
	targets := in.routes[fetch.Topic].Targets
	if steps := in.routes[fetch.Topic].Steps; len(steps) > 0 {
		targets = steps[:1]
	}
	for _, target := range targets {
		rd.Scope.Load.Sent(in.node, load.Function(target), len(fetch.Records))
	}
}

// Lag returns the number of unread records in all sources. Any goroutine may call it.
func (rd *Reader) Lag() (records int64) {
	for i := range rd.Sources {
		n, _ := rd.Sources[i].gauge.Read(time.Now())
		records += n
	}
	return records
}
