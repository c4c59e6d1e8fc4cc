package plain

import (
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scratch"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/statestore"
)

// readStates reads the states of all groups in one backend call. Filling consecutive groups of one
// function state by state saves 1% of BenchmarkEngine's instructions.
func (d *Driver) readStates(b *Invocation) (err error) {
	b.States = b.States[:0]
	for groups := b.Groups[:b.NumGroups]; len(groups) > 0; {
		n := sameFunction(groups)
		reads, from := d.Scope.Plan.Functions[groups[0].Target].Reads, len(b.States)
		b.States = slices.Grow(b.States, n*len(reads))[:from+n*len(reads)]
		for i, id := range reads {
			b.Locate(b.States[from+i:], len(reads), groups[:n], id, d.Scope.Groups)
		}
		groups = groups[n:]
	}
	if d.adapter != nil {
		err = d.adapter.Read(&b.Batch, b.States)
	} else {
		err = d.guest.ReadStates(&b.Batch, b.States)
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

// stage validates a group's results and stages them. On an error, bad is
// the message at fault.
func (d *Driver) stage(b *Invocation, g *batch.Group) (bad int16, err error) {
	r, function, written := &b.Result, &d.Scope.Plan.Functions[g.Target], 0
	var write abi.StateWrite
	for r.NextState(&write) {
		if write.Index >= function.Inline {
			return g.First, fmt.Errorf("guest wrote state %d of a function that declares %d", write.Index, function.Inline)
		}
		if len(write.Value) > statestore.MaxValueBytes {
			return g.First, fmt.Errorf("state %d of %d bytes is larger than the limit of %d", write.Index, len(write.Value), statestore.MaxValueBytes)
		}
		written += len(write.Value)
		e := scratch.Extend(&d.effects.Writes)
		e.Group, e.State, e.Hash, e.Key = functions.GroupOf(g.Hash, d.Scope.Groups), function.States[write.Index], g.Hash, b.Messages[g.First].Key
		e.Value, e.Present, e.Expires = write.Value, !write.Delete, function.Lifetimes.Expiry(write.Index, d.Scope.WriteTime(b.First(g)))
	}
	if b.StateBytes+written > maxStateBytes {
		if err := d.checkStates(b, g); err != nil {
			return g.First, err
		}
	}
	n, err := d.effects.StageResult(function, r)
	return b.Nth(g, n), err
}

// checkStates prevents an address's states from growing too large for any call.
func (d *Driver) checkStates(b *Invocation, g *batch.Group) error {
	entries := b.States
	for i := 0; &b.Groups[i] != g; i++ {
		entries = entries[len(d.Scope.Plan.Functions[b.Groups[i].Target].Reads):]
	}
	before := valueBytes(entries[:d.Scope.Plan.Functions[g.Target].Inline])
	after := before
	var write abi.StateWrite
	r := b.Result
	for r.Rewind(); r.NextState(&write); {
		after += len(write.Value) - len(entries[write.Index].Value)
	}
	if after <= maxStateBytes || after <= before {
		return nil
	}
	return fmt.Errorf("the states of this key would total %d bytes; the limit is %d, not counting maps and lists", after, maxStateBytes)
}

func valueBytes(entries []statestore.Entry) (sum int) {
	for i := range entries {
		sum += len(entries[i].Value)
	}
	return sum
}
