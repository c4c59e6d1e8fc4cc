package resourcemanager

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// separating narrows t to the TaskManagers for a job whose processes keep dying; see
// wire.Request.Apart. It takes as few as the job needs: first those with the fewest tasks of other
// such jobs, and among them those with the fewest tasks.
func (s *slots) separating(now time.Time, t table, r *request) table {
	if r.Apart == 0 {
		return t
	}
	rivals := map[string]int{}
	for _, held := range s.grants {
		if now.Before(held.apartUntil) {
			for _, name := range held.places {
				rivals[name]++
			}
		}
	}
	names := slices.Sorted(maps.Keys(t.where(func(m *taskManager) bool { return m.takes(&r.Placement) && m.freeFor(&r.Placement) > 0 })))
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(rivals[a], rivals[b]), cmp.Compare(t[a].used(), t[b].used()))
	})
	some := table{}
	for _, name := range names {
		some[name] = t[name]
		if some.company().roomFor(&r.Placement) >= r.Tasks {
			return some
		}
	}
	return t
}
