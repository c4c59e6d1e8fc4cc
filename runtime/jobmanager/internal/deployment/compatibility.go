package deployment

import (
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/sdk/abi"
)

// keepRules gives the next version the rules of the job that it continues, unless it names others.
// running is nil for a new job.
func (p *plan) keepRules(release string, running *registry.Version) {
	written := p.next.Job
	p.next.Job = *jobspec.WithRules(&written, release)
	if running != nil && p.next.Job.Compatibility == running.InferredCompatibility &&
		(!written.SetsCompatibility() || jobspec.EqualExceptParallelism(&written, &running.Job)) {
		p.next.InferredCompatibility = running.InferredCompatibility // the user has chosen nothing that needs a feature
	}
	if jobspec.HasOldRules(&p.next.Job) {
		p.view.Checked = append(p.view.Checked, fmt.Sprintf("the job runs under the rules of %s (compatibility)", p.next.Job.Compatibility))
	}
}

// oldDefaults warns a new job of each default that the manual does not describe.
func oldDefaults(job *functions.Job) (warnings []string) {
	if job.Compatibility == "" {
		warnings = append(warnings, fmt.Sprintf("this new job gets the rules of %s, and the manual describes those of %s\n"+
			"add this to the spec of weir.v1/job in module.yaml: compatibility: %[2]s", functions.Release040, functions.Release070))
	}
	for i := range job.Modules {
		if m := &job.Modules[i]; !m.Remote() && m.Edition() == abi.Edition1 {
			warnings = append(warnings, fmt.Sprintf("module %s has edition 1, and the manual describes edition %d\n"+
				"add weir.Edition(%[2]d) to func init in Go, weir.edition(%[2]d) to main.ts, or module.edition(%[2]d) in Rust", m.File, abi.LatestEdition))
		}
	}
	return warnings
}
