// Package snapshots opens a job's checkpoints and savepoints for reading. See [Reader].
package snapshots

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Reader opens the committed state of jobs, in checkpoints or savepoints. It keeps the files
// from being deleted while they are read, and all reads share one bounded pool. It never involves
// the tasks, so it also works for stopped jobs.
type Reader struct {
	hider
	pool       *statequery.Pool
	savepoints *savepoints.Catalog
}

// NewReader returns a reader of a storage.
func NewReader(storage checkpoint.Storage, catalog *savepoints.Catalog) *Reader {
	return &Reader{hider: hider{storage: storage}, pool: statequery.NewPool(storage), savepoints: catalog}
}

// Snapshot is committed state whose files are kept until Release is called.
type Snapshot struct {
	statequery.Snapshot
	Release func()
	// Job has the declarations that match Dictionary.
	Job *functions.Job
	// Version wrote the state. It is nil for a savepoint, for the last checkpoint unless that was
	// opened by number or time, and if it is no longer known.
	Version *registry.Version
	Kept    bool // it is a restore point

	other *functions.Job // declares the functions that Job lacks
}

// Function returns the declaration with which to read a function's state.
func (c *Snapshot) Function(function functions.TypeName) (functions.FunctionSpec, error) {
	spec, err := master.FunctionOf(c.Job, function)
	if err != nil && c.other != nil {
		if spec, err := master.FunctionOf(c.other, function); err == nil {
			return spec, nil
		}
	}
	return spec, err
}

// Moment identifies a checkpoint or restore point.
func (c *Snapshot) Moment() Moment { return Moment{c.Manifest.Number, c.Manifest.Time, c.Kept} }

// Resolve replaces a time with the number that it selects, unless a savepoint has that name.
func (r *Reader) Resolve(ctx context.Context, h *master.Handle, at string) (string, error) {
	_, isAge := subtractAge(time.Time{}, qualified.Name(at))
	if !IsTime(at) && !isAge {
		return at, nil
	}
	if _, err := r.savepoints.Read(ctx, at); !status.Is(err, "unknown-savepoint") {
		return at, err
	}
	if isAge {
		return at, status.Error(status.NotFound, "unknown-savepoint", "no such savepoint", fmt.Sprintf("%q is not a savepoint or a time; did you mean %q?", at, qualified.Name(at)+" ago"))
	}
	found, err := AtTime(ctx, h, at)
	return strconv.FormatUint(found.Checkpoint, 10), err
}

// Open opens a checkpoint or restore point by number or time, a savepoint by name, or the last
// checkpoint if at is empty.
func (r *Reader) Open(ctx context.Context, h *master.Handle, at string) (*Snapshot, error) {
	at, err := r.Resolve(ctx, h, at)
	if err != nil {
		return nil, err
	}
	number, err := strconv.ParseUint(at, 10, 64)
	if at != "" && err != nil {
		return r.openSavepoint(ctx, h, at)
	}
	c := &Snapshot{Snapshot: r.empty(h), Job: h.Spec()}
	if at == "" {
		c.Lookups = h.Lookups
		c.Manifest, c.Dictionary, c.Release, err = h.PinLatest(ctx)
	} else {
		err = c.openNumber(ctx, h, number)
	}
	c.Windows = jobspec.Windows(c.Job)
	if err == nil && at != "" {
		return r.hideErased(ctx, h, c)
	}
	return c, err
}

// empty returns a snapshot without state, whose reads use the share of a job's namespace.
func (r *Reader) empty(h *master.Handle) statequery.Snapshot {
	return statequery.Snapshot{Pool: r.pool, Namespace: h.Spec().Namespace}
}

// OpenStored opens a checkpoint or restore point as it is stored, with any keys that were erased
// later. It is for restores, which repeat the erasures.
func (r *Reader) OpenStored(ctx context.Context, h *master.Handle, number uint64) (*Snapshot, error) {
	c := &Snapshot{Snapshot: r.empty(h)}
	return c, c.openNumber(ctx, h, number)
}

// openNumber reads a restore point with its own version. For another checkpoint it uses the current
// version, as earlier releases did, unless that would hide state.
func (c *Snapshot) openNumber(ctx context.Context, h *master.Handle, number uint64) error {
	info, err := h.InspectPoints(ctx)
	if err != nil {
		return err
	}
	c.Job, c.other, c.Dictionary = &info.Version.Job, &info.Version.Job, *info.Record.Dictionary()
	if info.Record.Point(number) != nil {
		point, release, err := h.OpenPoint(ctx, number)
		if err == nil {
			c.Manifest, c.Version, c.Kept, c.Release = point.Manifest, &point.Version, true, release
			c.Job, c.Dictionary = &c.Version.Job, c.Version.Dictionary
		}
		return err
	}
	c.Missing = func(ctx context.Context, err error) error { return ExplainMissing(ctx, info.Log, h, number, err) }
	if c.Manifest, err = info.Log.Get(ctx, number); err != nil {
		return c.Missing(ctx, err)
	}
	if c.Version, err = h.VersionAt(ctx, info, c.Manifest); err != nil {
		return err
	}
	if v := c.Version; v != nil && len(functions.Dropped(&v.Job, c.Job)) > 0 {
		c.Job, c.Dictionary = &v.Job, v.Dictionary
	}
	_, c.Release, err = h.Pin(ctx, c.Manifest)
	return err
}

// openSavepoint opens a savepoint of the job, or the one that it was started from.
func (r *Reader) openSavepoint(ctx context.Context, h *master.Handle, name string) (*Snapshot, error) {
	s, release, err := r.savepoints.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	names, err := currentNames(ctx, h, s)
	if err != nil {
		release()
		return nil, err
	}
	c := &Snapshot{Snapshot: r.empty(h), Release: release, Job: h.Spec(), other: s.Spec()}
	c.Manifest, c.Dictionary, c.Windows = s.Manifest(), names, jobspec.Windows(h.Spec())
	return c, nil
}

// currentNames returns the current names of a savepoint's states. It refuses a savepoint whose state IDs
// differ from the job's, and an unrelated one with other key groups.
func currentNames(ctx context.Context, h *master.Handle, s *checkpoint.Savepoint) (names functions.Dictionary, err error) {
	info, err := h.Inspect(ctx)
	if err != nil {
		return names, err
	}
	names, same := info.Record.Dictionary().Rename(&s.Dictionary)
	from := info.Record.From
	if same && (s.KeyGroups == info.Version.Job.KeyGroups || s.UID == h.UID || from != nil && from.Savepoint == s.Name) {
		return names, nil
	}
	owner := "job " + s.Job
	if s.Job == h.Name {
		owner = "a deleted job with the same name"
	}
	return names, status.Error(status.Conflict, "savepoint-of-another-job", "the savepoint belongs to another job", fmt.Sprintf(
		"savepoint %[1]s belongs to %[2]s; job %[3]s can read only its own savepoints and the one it was started from, so query it with weir sql --savepoint %[1]s",
		s.Name, owner, h.Name))
}

// Retained reads a retained manifest of a job, or else that of a restore point.
func Retained(ctx context.Context, h *master.Handle, number uint64) (*checkpoint.Log, *checkpoint.Manifest, error) {
	info, err := h.Inspect(ctx)
	if err != nil {
		return nil, nil, err
	}
	c, err := info.Log.Get(ctx, number)
	if errors.Is(err, checkpoint.ErrNotExist) && info.Record.Point(number) != nil {
		point, release, err := h.OpenPoint(ctx, number)
		if err != nil {
			return nil, nil, err
		}
		release()
		return info.Log, new(*point.Manifest), nil
	}
	if errors.Is(err, checkpoint.ErrNotExist) {
		err = unknownCheckpoint(h.Name, number)
	}
	return info.Log, c, err
}

func unknownCheckpoint(job string, number uint64) error {
	return status.Error(status.NotFound, "unknown-checkpoint", "no such checkpoint",
		fmt.Sprintf("job %s has no checkpoint %d; see weir checkpoints list %[1]s and weir restore-points list %[1]s", job, number))
}

// ExplainMissing replaces a read error if its cause is that the checkpoint has expired meanwhile.
func ExplainMissing(ctx context.Context, log *checkpoint.Log, h *master.Handle, number uint64, err error) error {
	if err == nil || slices.ContainsFunc(h.Points(), func(p registry.Point) bool { return p.Checkpoint == number }) {
		return err
	}
	if _, gone := log.Get(ctx, number); errors.Is(gone, checkpoint.ErrNotExist) {
		return unknownCheckpoint(h.Name, number)
	}
	return err
}
