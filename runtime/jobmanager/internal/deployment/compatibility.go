package deployment

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

const rulesChange = "the previous version has the expression and format rules of 0.2.0, and this one has today's, which can change keys and filters\n" +
	"to keep the old results, add compatibility: 0.2.0 to its topics, files, streams, webhooks and Avro egresses: docs/upgrading.md#expressions-and-formats"

// inheritCompatibility keeps the rules of the release that deployed the running version if the plan
// changes at most its parallelism. Any other version gets the rules that it asks for. Leaving those
// of 0.3.0 needs no warning here: only records that failed can differ, and each raises its own.
func (p *plan) inheritCompatibility(running *registry.Version, options *DeployOptions) {
	release := running.InferredCompatibility
	if release == "" {
		return
	}
	kept := p.next.Job.WithCompatibility(release)
	tried := options.shadow || options.promotes != nil // a shadow runs the job as it is written
	switch {
	case !tried && jobspec.EqualExceptParallelism(kept, &running.Job):
		p.next.Job, p.next.InferredCompatibility = *kept, release
	case release == functions.Release020 && !jobspec.Equal(kept, &p.next.Job):
		p.view.Warnings = append(p.view.Warnings, rulesChange)
	}
}
