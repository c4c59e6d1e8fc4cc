package runcode

import (
	"slices"

	"github.com/weir-run/weir/sdk/workflow"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Behind reports whether a run on c, which may be nil, tries the current code at its next event.
// current is the ID of that code.
func Behind(c *checkpoint.RunCode, run *workflow.Run, current uint64) bool {
	return c != nil && !c.Current && !Keeps(c, run) && run.Tried != current
}

// Due reports whether a run on c, which may be nil, was behind when its job began to keep runs on
// their code, and has yet to try the entry c.Due. Afterwards it keeps the code that it is on.
func Due(c *checkpoint.RunCode, run *workflow.Run) bool {
	return c != nil && c.Due != 0 && !run.Keeps && run.Tried != c.Due
}

// setDue completes a deployment. old is the list before it, and running has the workflows of the
// replaced version. If move is set, the entries that begin to keep their runs send them there first.
func (l List) setDue(old, running List, move bool) {
	for i := range l {
		c := &l[i]
		at := slices.IndexFunc(running, func(r checkpoint.RunCode) bool { return r.Workflow == c.Workflow })
		if was := old.ByID(c.ID); move && at >= 0 && was != nil && !was.Keeps && c.ID != running[at].ID {
			c.Due = running[at].ID
		}
		if target := l.ByID(c.Due); c.Current || !c.Keeps || target == nil || target.Withdrawn {
			c.Due = 0
		}
	}
}
