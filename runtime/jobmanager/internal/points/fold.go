package points

import (
	"context"
	"slices"
	"strings"

	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// A point is worth a fold if that frees 1.5 times its live state, and minFreedBytes more.
const minFreedBytes = 256 << 10

// Layout describes the files that a restore point needs.
type Layout struct {
	Files []checkpoint.FileRef

	replaced map[string]bool // those of the job's own files that a fold would replace
	live     int64           // bytes of state and timers
}

func layoutOf(m *checkpoint.Manifest) Layout {
	live := manifests.Live(m)
	l := Layout{Files: m.Files(), replaced: map[string]bool{}, live: live.State + live.Timers}
	if len(m.Deltas) == 0 { // it is folded
		return l
	}
	for _, f := range slices.Concat(m.Bases, m.Deltas) {
		l.replaced[f.Name] = strings.HasPrefix(f.Name, registry.FilesPrefix(m.UID))
	}
	rest := *m
	rest.Bases, rest.Deltas = nil, nil
	for _, f := range rest.Files() {
		delete(l.replaced, f.Name)
	}
	return l
}

// Wasteful returns the points that are worth a fold, oldest first. A file is freed only if the latest
// checkpoint does not need it, and all points that do are folded. Each of them counts an equal part.
// If room is short, they are also worth it if their folds together free anything.
func Wasteful(all []registry.Point, layouts map[string]Layout, latest *checkpoint.Manifest, short bool) []registry.Point {
	needed, holders := map[string]bool{}, map[string]int64{}
	for _, f := range latest.Files() {
		needed[f.Name] = true
	}
	for _, l := range layouts {
		for _, f := range l.Files {
			holders[f.Name]++
			needed[f.Name] = needed[f.Name] || !l.replaced[f.Name]
		}
	}
	var sharing []registry.Point
	var saved int64
	for _, p := range all {
		if l := layouts[p.File]; l.freed(needed, holders) > 0 {
			sharing, saved = append(sharing, p), saved+l.freed(needed, holders)-l.live
		}
	}
	stays := func(p registry.Point) bool {
		l := layouts[p.File]
		if l.freed(needed, holders) > l.live+l.live/2+minFreedBytes {
			return false
		}
		for _, f := range l.Files {
			needed[f.Name] = true
		}
		return true
	}
	wasteful := slices.Clone(all)
	for before := 0; before != len(wasteful); {
		before = len(wasteful)
		wasteful = slices.DeleteFunc(wasteful, stays)
	}
	if len(wasteful) == 0 && short && saved > minFreedBytes {
		return sharing
	}
	return wasteful
}

// freed returns a point's part of the files that are not needed.
func (l Layout) freed(needed map[string]bool, holders map[string]int64) (bytes int64) {
	for _, f := range l.Files {
		if !needed[f.Name] {
			bytes += f.Length / holders[f.Name]
		}
	}
	return bytes
}

// Fold writes a replacement for the point old, with its state in one file that has no overwritten
// or deleted values. Values that have expired since the point stay, because a replay may read them.
func (c *Content) Fold(ctx context.Context, files *rewrite.Files, old *registry.Point) (registry.Point, error) {
	m := *c.Manifest
	now := loading.Cutoff(&m, m.RanAt)
	base, err := checkpoint.FoldGroups(ctx, m.Over(files.Storage), files.NextName(), m.Bases, m.Deltas, checkpoint.GroupRange(0, m.KeyGroups), now)
	if err != nil {
		return registry.Point{}, err
	}
	m.Bases, m.Deltas = []checkpoint.FileRef{base}, nil
	return Of(m, &c.Version).Write(ctx, files.Storage, files.NextName(), old.Reason)
}
