package manifests

import (
	"fmt"
	"maps"

	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// Workspaces hands out prefixes for the files that the JobManager writes itself. Sweeps spare an
// open workspace. After it is closed, they keep only what a manifest or a restore point names.
type Workspaces struct {
	last workspace
	open map[workspace]bool
}

// workspace is unique among JobManagers, because no two have the same claim.
type workspace struct{ claim, number uint64 }

func workDirectory(uid string) string { return registry.FilesPrefix(uid) + "work/" }

// Open returns a new prefix, and the function that closes it.
func (w *Workspaces) Open(uid string, claim uint64) (prefix string, release func()) {
	if w.open == nil {
		w.open = map[workspace]bool{}
	}
	id := workspace{claim, w.last.number + 1}
	w.last, w.open[id] = id, true
	return fmt.Sprintf("%s%d-%d-", workDirectory(uid), id.claim, id.number), func() { delete(w.open, id) }
}

// Count returns the number of open workspaces.
func (w *Workspaces) Count() int { return len(w.open) }

// matchers returns functions that match the files of all workspaces so far, and of those open now.
func (w *Workspaces) matchers(uid string) (existing, open func(name string) bool) {
	last, ids := w.last, maps.Clone(w.open)
	existing = func(name string) bool {
		claim, number, ok := makerOf(name, workDirectory(uid))
		return ok && claim <= last.claim && number <= last.number
	}
	return existing, func(name string) bool {
		claim, number, ok := makerOf(name, workDirectory(uid))
		return ok && ids[workspace{claim, number}]
	}
}
