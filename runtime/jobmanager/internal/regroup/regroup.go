// Package regroup rewrites a checkpoint for another number of key groups.
//
// Both numbers are powers of two, so group G either splits into G, G+from, G+2*from and so on, or
// joins group G mod to. Each old group is converted by itself, and only one is in memory.
//
// Nothing is placed by default. An entry, section or message of an unknown kind fails the conversion,
// and so does an entry whose rule does not explain the group that it was found in.
// docs/decisions/087-changing-key-groups.md lists the rule for each kind of data.
package regroup

import (
	"context"
	"fmt"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Request describes a conversion.
type Request struct {
	Storage   checkpoint.Storage
	From      *checkpoint.Manifest // of a savepoint, whose files are only read
	States    []functions.StateKey // by ID
	KeyGroups int
	Prefix    string // of the new files; no other file may have it
}

// Result is the part of a manifest that depends on the number of key groups.
type Result struct {
	keyGroups   int
	base, tasks checkpoint.FileRef
	segments    []checkpoint.FileRef
	letters     []checkpoint.LetterCount
}

// Apply makes m, a copy of Request.From, refer to the converted data.
func (r *Result) Apply(m *checkpoint.Manifest) {
	m.KeyGroups, m.Parallelism = r.keyGroups, min(m.Parallelism, r.keyGroups)
	m.Bases, m.Deltas, m.Snapshots = []checkpoint.FileRef{r.base}, nil, []checkpoint.FileRef{r.tasks}
	m.Segments = slices.Clone(r.segments)
	facts.Regroup(m, r.letters)
}

// conversion is a Request in progress.
type conversion struct {
	*Request
	result           Result
	oldKeys, newKeys [][]byte // addresses of shared state, by key group
}

// Run writes the converted files. After an error it tries to remove them, so that retries do not
// fill the storage.
func (r *Request) Run(ctx context.Context) (*Result, error) {
	c := &conversion{r, Result{keyGroups: r.KeyGroups}, functions.CopyKeys(r.From.KeyGroups), functions.CopyKeys(r.KeyGroups)}
	err := c.writeTasks(ctx)
	if err == nil {
		err = c.writeState(ctx)
	}
	if err == nil {
		return &c.result, nil
	}
	names, _ := r.Storage.List(ctx, r.Prefix) // the job's sweeps remove whatever is left
	for _, name := range names {
		_ = r.Storage.Delete(ctx, name)
	}
	return nil, fmt.Errorf("change from %d to %d key groups: %w", r.From.KeyGroups, r.KeyGroups, err)
}

// create writes a snapshot file.
func (c *conversion) create(ctx context.Context, name string, write func(*checkpoint.Writer) error) (checkpoint.FileRef, error) {
	return rewrite.Create(ctx, c.Storage, checkpoint.FileRef{Name: c.Prefix + name, Number: c.From.LastEpoch()}, write)
}

func groupOf(key []byte, groups int) functions.KeyGroup {
	return functions.GroupOf(functions.Hash(key), groups)
}

// unknown returns the error for data without a rule.
func unknown(what string) error {
	return fmt.Errorf("cannot assign a key group to %s, which may have been %w; upgrade Weir, or keep the savepoint's keyGroups", what, checkpoint.ErrNewer)
}
