package registry

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
)

// inferCompatibility gives the versions that 0.2.0 or 0.3.0 deployed the rules of that release. The
// next write stores the result, so it outlasts the evidence.
func (r *Record) inferCompatibility() {
	for i := range r.Versions {
		v := &r.Versions[i]
		if !v.KnowsCompatibility && !v.Job.SetsCompatibility() && v.InferredCompatibility == "" && jobspec.DependsOnRules(&v.Job) {
			release := functions.Release030
			if r.deployedBy020(v) {
				release = functions.Release020
			}
			v.InferredCompatibility = release
		}
		if v.InferredCompatibility != "" { // 0.4.0 stored it only here and in the job's parts
			v.Job = *jobspec.WithRules(&v.Job, v.InferredCompatibility)
		}
	}
}

// deployedBy020 reports whether 0.2.0 deployed v, or the version of which v is a rescaled copy.
func (r *Record) deployedBy020(v *Version) bool {
	if r.Namespaced || len(v.Features()) > 0 { // 0.2.0 had neither
		return false
	}
	base := r.predecessor(v)
	return r.predatesTrail(v) || base != nil && jobspec.EqualExceptParallelism(jobspec.WithRules(&v.Job, functions.Release020), &base.Job)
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
