package jobspec

import (
	"cmp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/rules"
	"github.com/weir-run/weir/sdk/abi"
)

// HasOldRules reports whether a job runs under older rules than a job that names none.
func HasOldRules(job *functions.Job) bool {
	return !job.HasRules(functions.Release040)
}

// WithRules returns a copy of the job that runs under the rules that it names, or else under those of
// release. It copies the choice to each part that names none, where tasks of every release read it.
func WithRules(job *functions.Job, release string) *functions.Job {
	job = new(*job)
	job.Compatibility = cmp.Or(job.Compatibility, release)
	if !HasOldRules(job) {
		return job
	}
	return job.WithCompatibility(job.Compatibility)
}

// NeedsSecret reports whether a job derives keys or IDs from the identity of its messages. Other jobs
// get no secret, because passing on that identity costs CPU.
func NeedsSecret(job *functions.Job) bool {
	return job.RestorePoints.KeepInput || rules.DerivedCallKeys.In(job) && len(job.Services) > 0 ||
		slices.ContainsFunc(job.Endpoints(), (*functions.Endpoint).Described) ||
		slices.ContainsFunc(job.Modules, func(m functions.Module) bool {
			return m.Description != nil && slices.Contains(m.Description.Features, abi.FeatureIDs)
		})
}

// DependsOnRules reports whether a job has a part whose results differ between releases.
func DependsOnRules(job *functions.Job) bool {
	return job.WithCompatibility(functions.Release030).SetsCompatibility() ||
		slices.ContainsFunc(job.Egresses, func(e functions.Egress) bool { return e.Connector().Kind == "weir.v1/postgres-egress" })
}
