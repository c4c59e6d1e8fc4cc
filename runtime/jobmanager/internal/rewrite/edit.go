// Package rewrite changes a job's checkpoint while no task runs. See [Edit].
package rewrite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Files creates files under a prefix that nothing else uses. It is not safe for concurrent use.
type Files struct {
	Storage checkpoint.Storage
	Prefix  string
	created int
}

// NextName returns an unused file name.
func (f *Files) NextName() string {
	f.created++
	return fmt.Sprint(f.Prefix, f.created)
}

// Create writes a snapshot file under the next name.
func (f *Files) Create(ctx context.Context, write func(*checkpoint.Writer) error) (checkpoint.FileRef, error) {
	return Create(ctx, f.Storage, checkpoint.FileRef{Name: f.NextName()}, write)
}

// Create writes a snapshot file, and completes its reference. A storage that retries calls write again.
func Create(ctx context.Context, storage checkpoint.Storage, ref checkpoint.FileRef, write func(*checkpoint.Writer) error) (checkpoint.FileRef, error) {
	err := storage.Create(ctx, ref.Name, func(out io.Writer) error {
		w := checkpoint.NewWriter(out)
		if err := write(w); err != nil {
			return err
		}
		return w.Close(&ref)
	})
	return ref, err
}

// SetErasures stores a ledger as the erasures of m.
func (f *Files) SetErasures(ctx context.Context, m *checkpoint.Manifest, ledger *erased.Ledger) error {
	file, err := f.Create(ctx, ledger.Write)
	facts.Edit(m, facts.Edited{Erasures: []checkpoint.FileRef{file}})
	return err
}

// Inherit returns the manifest of a savepoint for a job that starts from it. The job gets its own
// copies of the files of its facts, because no compaction would release the savepoint's.
func (f *Files) Inherit(ctx context.Context, s *checkpoint.Savepoint) (*checkpoint.Manifest, error) {
	m := s.Manifest()
	m.UID = s.UID
	ledger, err := erased.Read(ctx, f.Storage, m)
	if err != nil {
		return nil, err
	}
	unfinished, err := f.copy(ctx, m.Unfinished)
	if err != nil {
		return nil, err
	}
	runTimes, err := f.copy(ctx, m.RunTimes)
	facts.Inherit(m, ledger, unfinished, runTimes)
	if err != nil || len(ledger.Erasures) == 0 {
		return m, err
	}
	return m, f.SetErasures(ctx, m, ledger)
}

// copy returns one file with the sections of some others, or none if there are none.
func (f *Files) copy(ctx context.Context, from []checkpoint.FileRef) ([]checkpoint.FileRef, error) {
	files, err := checkpoint.OpenSnapshots(ctx, f.Storage, from)
	if err != nil || len(files) == 0 {
		return nil, err
	}
	copied, err := f.Create(ctx, func(w *checkpoint.Writer) error {
		return checkpoint.ReadSections(files, func(*checkpoint.Section) bool { return true }, func(_ *checkpoint.Snapshot, s checkpoint.Section, body []byte) error {
			return w.Section(s.Kind, s.Task, s.Group, s.Name, body)
		})
	})
	return []checkpoint.FileRef{copied}, errors.Join(err, checkpoint.CloseSnapshots(files))
}

// Scan visits a reader's entries in some key groups of a checkpoint, except those expired at now.
func (f *Files) Scan(ctx context.Context, m *checkpoint.Manifest, groups checkpoint.GroupSet, reader *stored.Reader, now int64,
	visit func(functions.KeyGroup, stored.Group) error) error {
	if groups.IsZero() {
		return nil
	}
	state, err := checkpoint.OpenState(ctx, f.Storage, m.Only(groups), now)
	if err != nil {
		return err
	}
	state.Unpaced()
	state.Only(reader.Wanted)
	for group := range groups.All {
		block, err := state.Group(ctx, group)
		if err == nil {
			err = reader.Read(block, func(entries stored.Group) error { return visit(group, entries) })
		}
		if err != nil {
			_ = state.Close() // it was only read
			return err
		}
	}
	return state.Close()
}

// Edit builds a manifest with other content than its predecessor.
//
// Restores, erasures and imports are all edits. An edit runs between two attempts, when the
// checkpoint holds everything that the job has, and it writes only new files. One manifest commits
// them, so a crash leaves the old or the new state. The next attempt starts from that manifest as
// from any epoch, so tasks need no code for any kind of edit.
//
// An edit that changes keyed state other than by adding deltas must drop the facts Origins and
// Patches, as restores and purges do.
type Edit struct {
	*Files
	// Manifest has its own lists of files, which may be changed. Its facts change with facts.Edit.
	Manifest   *checkpoint.Manifest
	Dictionary *functions.Dictionary
	Job        *functions.Job
}

// Begin starts an edit of next, which repeats the latest manifest.
func Begin(files *Files, next *checkpoint.Manifest, names *functions.Dictionary, job *functions.Job) *Edit {
	facts.Edit(next, facts.Edited{Begun: true})
	e := &Edit{Files: files, Manifest: next, Dictionary: names, Job: job}
	e.copyFiles(next)
	return e
}

func (e *Edit) copyFiles(from *checkpoint.Manifest) {
	m := e.Manifest
	m.Bases, m.Deltas = slices.Clone(from.Bases), slices.Clone(from.Deltas)
	m.Snapshots, m.Segments = slices.Clone(from.Snapshots), slices.Clone(from.Segments)
}

// Change adds the writes and deletions of a key group to out, each entry at most once. current has
// the group's selected entries, including expired ones. It may be called again for a group.
type Change func(group functions.KeyGroup, current stored.Group, out *statestore.BlockWriter) error

// Patch adds a delta for some key groups. It holds one of them in memory.
func (e *Edit) Patch(ctx context.Context, groups checkpoint.GroupSet, f stored.Filter, change Change) error {
	if groups.IsZero() {
		return nil
	}
	reader := stored.NewReader(e.Dictionary, f)
	delta, err := e.Create(ctx, func(w *checkpoint.Writer) error {
		return e.Scan(ctx, e.Manifest, groups, reader, 0, func(group functions.KeyGroup, current stored.Group) error {
			out := statestore.NewBlockWriter(group, nil)
			if err := change(group, current, out); err != nil || out.Count() == 0 {
				return err
			}
			return w.Section(checkpoint.KindDelta, 0, group, "", out.Bytes())
		})
	})
	delta.Groups = groups
	e.AddDelta(delta)
	return err
}

// AddDelta applies a file with at most one delta section for each key group.
func (e *Edit) AddDelta(delta checkpoint.FileRef) {
	delta.Number = e.Manifest.Number
	e.Manifest.Deltas = append(e.Manifest.Deltas, delta)
}

// ReturnTo takes the state, messages and input positions of an earlier checkpoint. The lanes stay,
// because their markers only advance, and committed output must still be published.
func (e *Edit) ReturnTo(point *checkpoint.Manifest, restore uint64) {
	facts.Restore(e.Manifest, point, e.Job, restore)
	e.copyFiles(point)
	e.Manifest.KeepInline(e.Manifest.Inline, point.Inline)
}

// Finish returns the manifest to commit. It counts as a new epoch, so that no host takes its own
// copy of the state for current.
func (e *Edit) Finish() *checkpoint.Manifest {
	m := e.Manifest
	for i := range m.Snapshots {
		m.Snapshots[i].Number = m.Number
	}
	m.KeepInline(m.Inline)
	return m
}
