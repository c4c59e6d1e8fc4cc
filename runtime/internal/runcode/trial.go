package runcode

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/workflow"
)

// Try returns why a workflow in a module of the given edition cannot take over a run, or nil. It has no
// effects. A task decides with it, and a deployment estimates with it.
func Try(job *functions.Job, spec *functions.WorkflowSpec, edition abi.Edition, run *workflow.Run, journal []workflow.Entry, guest workflow.Guest) error {
	switch {
	case !slices.Contains(spec.Versions, run.Version):
		return fmt.Errorf("version %d of the workflow is missing", run.Version)
	case !edition.Includes(run.Edition):
		return fmt.Errorf("the run has edition %d, and the module has edition %d", run.Edition, edition)
	}
	return workflow.ReplayExactly(job, run, journal, guest)
}
