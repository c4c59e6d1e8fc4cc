package sim

import (
	"fmt"
	"math/rand/v2"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// drawReleases makes one TaskManager an older release in a quarter of the runs. Attempts then
// change protocol as the job is rescaled, or that TaskManager is replaced.
func (p *plan) drawReleases(r *rand.Rand) {
	p.trunks = true
	if r.IntN(4) == 0 {
		p.older = fmt.Sprintf("taskmanager-%d", 1+r.IntN(p.taskManagers))
	}
}

// lacks implements wire.Network.Lacks.
func (w *world) lacks(endpoint, feature string) bool {
	return endpoint == w.plan.older || (feature == wire.FeatureTrunks || feature == wire.FeatureRangeCompaction || feature == wire.FeatureDrainCalls) && !w.plan.trunks
}

// checkRelease checks that a TaskManager is not told to use a feature that it lacks.
func (w *world) checkRelease(to string, d *wire.Deploy) {
	if d.Trunks && w.lacks(to, wire.FeatureTrunks) {
		w.violate("attempt", "attempt %d uses trunks, which %s does not support", d.Attempt.Attempt, to)
	}
	if d.PagedMaps && !d.Manifest.PagedMaps && w.lacks(to, wire.FeaturePagedMaps) {
		w.violate("attempt", "attempt %d may start to use paged maps, which %s does not support", d.Attempt.Attempt, to)
	}
}
