package taskmanager

import (
	"errors"
	"log/slog"
	"slices"

	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// versions tracks the linked versions of a worker's job and holds their modules.
type versions struct {
	current   *plan.Plan
	upcoming  *plan.Plan   // prepared to replace current at a barrier
	linked    []*plan.Plan // all plans that must be closed
	preparing int          // preparations in progress
	latest    uint64       // ID of the last one started, which alone may become upcoming
	switched  int          // version that a barrier has switched the tasks to
	committed int          // version of this attempt's last commit
}

// hold keeps a plan's modules loaded until close.
func (v *versions) hold(p *plan.Plan) { v.linked = append(v.linked, p) }

// begin records the start of a preparation.
func (v *versions) begin(id uint64) {
	v.preparing++
	v.latest = id
}

// finish ends a preparation that produced p and err. Unless it returns an error, p is now upcoming.
func (v *versions) finish(id uint64, p *plan.Plan, err error) error {
	v.preparing--
	v.hold(p)
	if err != nil {
		return err
	}
	if err := v.current.HandOver(p); err != nil {
		return err
	}
	if id != v.latest {
		return errors.New("another version was deployed in the meantime")
	}
	v.upcoming = p
	return nil
}

// switchTo records a switching barrier and returns the upcoming plan if it has that version.
func (v *versions) switchTo(version int) *plan.Plan {
	v.switched = version
	if v.upcoming == nil || v.upcoming.Version != version {
		return nil
	}
	return v.upcoming
}

// commit completes a pending switch. It reports whether this is the current version's first commit.
func (v *versions) commit() (first bool) {
	if v.upcoming != nil && v.switched == v.upcoming.Version {
		v.linked = slices.DeleteFunc(v.linked, func(p *plan.Plan) bool { return p == v.current })
		v.current.Close() // every task has closed its instances
		v.current, v.upcoming = v.upcoming, nil
	}
	first, v.committed = v.committed != v.current.Version, v.current.Version
	return first
}

// stable reports whether no version change is in progress.
func (v *versions) stable() bool { return v.preparing == 0 && v.upcoming == nil }

// close releases all modules and closes the egresses, which the versions share.
func (v *versions) close(log *slog.Logger) {
	for _, p := range v.linked {
		p.Close()
	}
	for _, c := range v.current.Clusters {
		if c.Egress == nil {
			continue
		}
		if err := c.Egress.Close(); err != nil {
			log.Warn("cannot close egress", "cluster", c.Key, "err", err)
		}
	}
}
