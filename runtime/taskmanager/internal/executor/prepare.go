package executor

import (
	"slices"

	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
)

// readStates reads the states of all groups in one backend call. Filling consecutive groups of one
// function state by state saves 1% of BenchmarkEngine's instructions.
func (x *Executor) readStates(b *invocation) (err error) {
	b.States = b.States[:0]
	for groups := b.Groups[:b.NumGroups]; len(groups) > 0; {
		n := sameFunction(groups)
		reads, from := x.Scope.Plan.Functions[groups[0].Target].Reads, len(b.States)
		b.States = slices.Grow(b.States, n*len(reads))[:from+n*len(reads)]
		for i, id := range reads {
			b.Locate(b.States[from+i:], len(reads), groups[:n], id, x.Scope.Groups)
		}
		groups = groups[n:]
	}
	if x.Scope.Plan.HasWindows {
		err = x.Windows().Read(&b.Batch, b.States)
	} else {
		err = x.State.Read(x.Scope.Now, b.States)
	}
	b.StateBytes = valueBytes(b.States)
	return err
}

// sameFunction returns the number of leading groups that have the same function.
func sameFunction(groups []batch.Group) (n int) {
	for n < len(groups) && groups[n].Target == groups[0].Target {
		n++
	}
	return n
}
