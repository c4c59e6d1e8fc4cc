package registry

import "slices"

// Deployment returns the version that a user deployed under a number, or the autoscaler's latest
// copy of it. It returns nil if neither is retained.
func (r *Record) Deployment(number int) *Version {
	for i := len(r.Versions) - 1; i >= 0; i-- {
		if v := &r.Versions[i]; v.Deployed() == number && !v.TakenBack {
			return v
		}
	}
	return nil
}

// Previous returns the deployment that the current one replaced, or nil if Trail does not have it.
func (r *Record) Previous() *Version {
	if trail := r.trail(); len(trail) > 1 {
		return r.Deployment(trail[len(trail)-2])
	}
	return nil
}

// trail returns a copy of Trail that ends at the current version, even if Trail is empty.
func (r *Record) trail() []int { return leadTo(slices.Clone(r.Trail), r.Version(r.Current)) }

// rolledBack reports whether a rollback is known to have left v.
func (r *Record) rolledBack(v Version) bool {
	trail := r.trail()
	return v.Deployed() > trail[0] && !slices.Contains(trail, v.Deployed())
}

// leadTo changes a trail so that it ends at v.
func leadTo(trail []int, v *Version) []int {
	if at := slices.Index(trail, v.Deployed()); at >= 0 {
		return trail[:at+1]
	}
	if len(trail) > 0 && v.Deployed() < trail[0] { // v ran before the trail began
		trail = nil
	}
	return append(trail, v.Deployed())
}
