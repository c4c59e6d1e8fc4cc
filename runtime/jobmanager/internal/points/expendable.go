package points

import (
	"slices"

	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// Essential returns the points that never give way to a growing job: those that users requested or
// restored from, the one before the running version, and the one that undoes the last restore or edit.
func Essential(r *registry.Record) (kept []registry.Point) {
	deployment, undo := -1, -1
	for i, p := range r.Points {
		if p.Reason == registry.BeforeDeployment {
			deployment = i
		}
		// A checkpoint that was a point already keeps its reason when it becomes an undo point.
		undoes := func(w registry.Rewrite) bool { return w.Checkpoint == p.Checkpoint+1 }
		if p.Reason == registry.BeforeRestore || p.Reason == registry.BeforeEdit || slices.ContainsFunc(r.Rewrites, undoes) {
			undo = i
		}
	}
	for i, p := range r.Points {
		if p.Held || p.Reason == registry.Requested || i == deployment || i == undo {
			kept = append(kept, p)
		}
	}
	return kept
}

// Shed returns the points that remain after the oldest expendable ones have freed so many bytes, or as
// many as they can. cost returns the storage that a list of points needs.
func Shed(r *registry.Record, bytes int64, cost func([]registry.Point) int64) []registry.Point {
	all, essential := r.Points, Essential(r)
	goal, kept := max(cost(all)-bytes, cost(essential)), slices.Clone(all)
	var removed []registry.Point
	for _, p := range all {
		same := func(other registry.Point) bool { return other.Checkpoint == p.Checkpoint }
		if !slices.ContainsFunc(essential, same) && cost(kept) > goal {
			kept, removed = slices.DeleteFunc(kept, same), append(removed, p)
		}
	}
	for _, p := range slices.Backward(removed) { // it may share its files with a point that remains
		if with := With(kept, p); cost(with) <= goal {
			kept = with
		}
	}
	return kept
}
