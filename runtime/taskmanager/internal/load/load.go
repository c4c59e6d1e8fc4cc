// Package load measures what a task spends its time on, for the autoscaler and the job graph.
// Unlike metrics, it cannot be turned off.
package load

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
)

// Recorder counts one task's work without locks and publishes a copy once per turn. The zero value
// is ready to use. Only Read and Clock may be used by other goroutines.
type Recorder struct {
	Clock Clock

	counted  wire.TaskLoad
	outgoing [wire.NodeKinds][][]int // indexes into counted.Edges, by source node
	first    int                     // key group of counted.Groups[0]
	groups   int                     // key groups of the job
	random   rand.PCG
	changed  bool

	mu        sync.Mutex // guards published
	published wire.TaskLoad
}

// Function returns the node of a function.
func Function(id uint16) wire.Node { return wire.Node{Kind: wire.NodeFunction, Index: id} }

// Egress returns the node of an egress.
func Egress(index uint16) wire.Node { return wire.Node{Kind: wire.NodeEgress, Index: index} }

// TrackGroups turns on counting by key group.
func (r *Recorder) TrackGroups(task, tasks, groups int) {
	from, to := functions.Range(task, groups, tasks)
	r.first, r.groups, r.counted.Groups = from, groups, make([]uint64, to-from)
}

// Sent counts n messages on an edge.
func (r *Recorder) Sent(from, to wire.Node, n int) { r.edge(from, to).Count += uint64(n) }

// Failed counts a failed attempt of a service call.
func (r *Recorder) Failed(from, to wire.Node, gaveUp bool) {
	e := r.edge(from, to)
	if e.Failed++; gaveUp {
		e.GaveUp++
	}
}

// edge finds or adds an edge that the caller will change.
func (r *Recorder) edge(from, to wire.Node) *wire.Edge {
	r.changed = true
	edges := element(&r.outgoing[from.Kind], from.Index)
	for _, i := range *edges {
		if e := &r.counted.Edges[i]; e.To == to {
			return e
		}
	}
	*edges = append(*edges, len(r.counted.Edges))
	r.counted.Edges = append(r.counted.Edges, wire.Edge{From: from, To: to})
	return &r.counted.Edges[len(r.counted.Edges)-1]
}

// Edges returns the edges counted so far. The caller must not modify them.
func (r *Recorder) Edges() []wire.Edge { return r.counted.Edges }

// Called counts a guest call. Its fuel is charged to one random message, which avoids work per
// message and evens out over many batches.
func (r *Recorder) Called(b *batch.Batch, fuel int64) {
	r.changed = true
	sample := &b.Messages[r.random.Uint64()%uint64(b.Len)]
	*element(&r.counted.Fuel, sample.Target) += uint64(max(fuel, int64(b.Len)))
	if r.groups == 0 || b.Groups[0].Hash == 0 { // steps belong to no key group
		return
	}
	for _, g := range b.Groups[:b.NumGroups] {
		if i := int(functions.GroupOf(g.Hash, r.groups)) - r.first; i >= 0 && i < len(r.counted.Groups) {
			r.counted.Groups[i] += uint64(g.Count)
		}
	}
}

// element returns the address of an element, and grows the list if necessary.
func element[T any](list *[]T, i uint16) *T {
	if missing := int(i) + 1 - len(*list); missing > 0 {
		*list = append(*list, make([]T, missing)...)
	}
	return &(*list)[i]
}

// Publish makes the counts visible to Read.
func (r *Recorder) Publish() {
	if !r.changed {
		return
	}
	r.changed = false
	r.mu.Lock()
	defer r.mu.Unlock()
	p, c := &r.published, &r.counted
	p.Groups, p.Fuel, p.Edges = append(p.Groups[:0], c.Groups...), append(p.Fuel[:0], c.Fuel...), append(p.Edges[:0], c.Edges...)
}

// Read returns the published counts and the current times.
func (r *Recorder) Read(task int) wire.TaskLoad {
	times := r.Clock.Totals(time.Now())
	r.mu.Lock()
	defer r.mu.Unlock()
	return wire.TaskLoad{
		Task: task, Busy: times[Busy], Backpressured: times[Backpressured], Idle: times[Idle],
		Groups: slices.Clone(r.published.Groups), Fuel: slices.Clone(r.published.Fuel), Edges: slices.Clone(r.published.Edges),
	}
}
