package plain

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/effects"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
)

// This file selects the groups for the fast path of package effects.

// runBytes limits a run, whose records are reserved together and may leave this much of a chunk
// unused.
const runBytes = output.ChunkBytes / 8

// runCandidates returns the number of leading groups that share a function and do not start with a
// request or one of its steps.
func (b *Invocation) runCandidates(groups []batch.Group) int {
	for i := range groups {
		if g := &groups[i]; g.Target != groups[0].Target || b.First(g).Kind != functions.KindIngress && effects.MayLink(b.First(g)) {
			return i
		}
	}
	return len(groups)
}

// applyRun applies the leading groups in [from, to) whose effects need no validation, because they
// match an effect that has passed it and are far from all limits. It returns their number. Without
// it, BenchmarkEngine executes 17% more instructions.
func (d *Driver) applyRun(b *Invocation, from, to int) (n int, err error) {
	first, ok := b.Result.Single()
	if !ok || from == to {
		return 0, nil
	}
	function := &d.Scope.Plan.Functions[b.Groups[from].Target]
	if first.Sets() {
		if index, value := first.State(); index >= function.Inline || len(value) > partBytes {
			return 0, nil
		}
	}
	run := b.Result.Run(b.run[:to-from], d.effects.ValidUpTo(first), runBytes)
	for i := 0; i < len(run) && d.effects.Maps.NeedsStage(); i++ {
		if refused := d.effects.Maps.Stage(from+i, 1); refused != nil {
			b.Result.Pass(run[:i+1])
			d.effects.ApplySingles(&b.Batch, run[:i], from)
			return i + 1, d.Fail(b.First(&b.Groups[from+i]), refused, false)
		}
	}
	b.Result.Pass(run)
	d.effects.ApplySingles(&b.Batch, run, from)
	return len(run), nil
}
