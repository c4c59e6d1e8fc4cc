package registry

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
)

// inferCompatibility gives the versions that 0.2.0 deployed, and their rescaled copies, the rules
// of that release. The next write stores the result, so it outlasts the evidence.
func (r *Record) inferCompatibility() {
	if r.Namespaced || slices.ContainsFunc(r.Versions, func(v Version) bool { return v.InferredCompatibility }) {
		return
	}
	for i := range r.Versions {
		v := &r.Versions[i]
		job := v.Job.WithCompatibility(functions.Release020)
		if !job.SetsCompatibility() || len(v.Features()) > 0 { // 0.2.0 had no named features
			continue
		}
		if base := r.predecessor(v); r.predatesTrail(v) || base != nil && base.InferredCompatibility && jobspec.EqualExceptParallelism(job, &base.Job) {
			v.Job, v.InferredCompatibility = *job, true
		}
	}
}

// predatesTrail reports whether v is known to be older than Trail, which 0.3.0 introduced. Its first
// entry is the version that was current then, unless that has been evicted.
func (r *Record) predatesTrail(v *Version) bool {
	if len(r.Trail) == 0 {
		return true
	}
	first := r.Trail[0]
	maybeEvicted := len(r.Versions) >= keptVersions && first > 1 && r.Versions[0].Deployed() >= first
	return v.Deployed() <= first && !maybeEvicted
}

// predecessor returns the version that v replaced or copies, or nil if it is not retained.
func (r *Record) predecessor(v *Version) *Version {
	if v.ScaledFrom != 0 {
		return r.Version(v.ScaledFrom)
	}
	if at := slices.Index(r.Trail, v.Number); at > 0 {
		return r.Version(r.Trail[at-1])
	}
	return r.Version(v.Number - 1)
}
