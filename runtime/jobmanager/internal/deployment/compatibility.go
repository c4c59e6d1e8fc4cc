package deployment

import (
	"fmt"

	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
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
