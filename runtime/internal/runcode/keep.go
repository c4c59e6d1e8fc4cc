package runcode

import (
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Choices names what an operator can do with a run whose code a rollback has withdrawn.
const Choices = "weir workflows resume continues on that code, weir workflows move switches to the current code, " +
	"and weir workflows cancel runs only the compensations"

// Keeps reports whether a run stays on its entry c, which may be nil, even if the current code can
// replay it.
func Keeps(c *checkpoint.RunCode, run *workflow.Run) bool {
	return c != nil && !c.Current && (run.Keeps || c.Keeps)
}

// PauseIfWithdrawn pauses a run if a rollback has withdrawn its entry c, which may be nil, and reports
// whether it did. Tasks and the JobManager both apply it to each head that they read. So a rollback
// pauses all of these runs at its own checkpoint, and writes none of them.
func PauseIfWithdrawn(c *checkpoint.RunCode, run *workflow.Run) bool {
	return Keeps(c, run) && c.Withdrawn && !Due(c, run) && run.Withdraw("a rollback has withdrawn the run's code; "+Choices)
}

// DeployedWith reports whether a module was in the last version of the job that had c.
func DeployedWith(c *checkpoint.RunCode, digest string) bool {
	return digest == c.Digest || slices.Contains(strings.Fields(c.With), digest)
}

// Child returns the entry on which the children of a run on parent start, or nil if it is not listed.
func (l List) Child(parent *checkpoint.RunCode, name functions.TypeName) *checkpoint.RunCode {
	for i := range l {
		if c := &l[i]; c.Workflow == name && c.Version != 0 && DeployedWith(parent, c.Digest) {
			return c
		}
	}
	return nil
}

// ByID returns an entry, or nil.
func (l List) ByID(id uint64) *checkpoint.RunCode {
	if i := slices.IndexFunc(l, func(c checkpoint.RunCode) bool { return c.ID == id }); i >= 0 {
		return &l[i]
	}
	return nil
}

// modulesForChildren returns the digests on which the runs of the used entries, or their descendants,
// may start children.
func (l List) modulesForChildren(used func(*checkpoint.RunCode) bool) map[string]bool {
	digests := map[string]bool{}
	for before := -1; before < len(digests); {
		before = len(digests)
		for i := range l {
			if c := &l[i]; c.Version != 0 && (used(c) || digests[c.Digest]) {
				digests[c.Digest] = true
				for other := range strings.FieldsSeq(c.With) {
					digests[other] = true
				}
			}
		}
	}
	return digests
}
