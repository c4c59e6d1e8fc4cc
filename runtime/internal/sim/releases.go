package sim

import (
	"fmt"
	"math/rand/v2"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// prepareOlder makes one TaskManager an older release. Attempts then
// change protocol as the job is rescaled, or that TaskManager is replaced.
func (p *plan) prepareOlder(r *rand.Rand) {
	p.older = fmt.Sprintf("taskmanager-%d", 1+r.IntN(p.taskManagers))
}

// lacks implements wire.Network.Lacks.
func (w *world) lacks(endpoint, _ string) bool {
	return endpoint == w.plan.older
}

// checkRelease checks that a TaskManager is not told to use a feature that it lacks.
func (w *world) checkRelease(to string, d *wire.Deploy) {
	if d.Trunks && w.lacks(to, wire.FeatureTrunks) {
		w.violate("attempt", "attempt %d uses trunks, which %s does not support", d.Attempt.Attempt, to)
	}
	if d.WindowTransfers && !d.Manifest.WindowTransfers && w.lacks(to, wire.FeatureWindowTransfers) {
		w.violate("attempt", "attempt %d may start to transfer windows, which %s does not support", d.Attempt.Attempt, to)
	}
	if d.PagedMaps && !d.Manifest.PagedMaps && w.lacks(to, wire.FeaturePagedMaps) {
		w.violate("attempt", "attempt %d may start to use paged maps, which %s does not support", d.Attempt.Attempt, to)
	}
}
