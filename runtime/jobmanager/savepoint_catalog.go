package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// savepointCatalog manages stored savepoints, which outlive their jobs.
//
// It keeps conflicting operations apart with one lock per name: exclusive to create or delete a
// savepoint, and shared to read or restore it. A job that has started from a savepoint holds no
// lock but may still use its files, so Delete also asks for such jobs. The savepoint itself is
// written by the job's master.
type savepointCatalog struct {
	storage    checkpoint.Storage
	log        *slog.Logger
	background *errgroup.Group

	mu      sync.Mutex
	readers map[string]int // by name, for savepoints in use
}

// newCatalog returns the catalog of a storage. Its cleanups run in background.
func newCatalog(storage checkpoint.Storage, log *slog.Logger, background *errgroup.Group) *savepointCatalog {
	return &savepointCatalog{storage: storage, log: log, background: background, readers: map[string]int{}}
}

// exclusively is the reader count of a savepoint that is being created or deleted.
const exclusively = -1

// reserve takes a shared or exclusive lock on a savepoint without waiting, and returns its release.
func (c *savepointCatalog) reserve(name string, exclusive bool) (func(), error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	readers := c.readers[name]
	if readers == exclusively || exclusive && readers > 0 {
		return nil, status.Error(status.Conflict, "savepoint-in-progress", "the savepoint is busy",
			fmt.Sprintf("savepoint %s is being created, deleted, verified or restored; try again later", name))
	}
	c.readers[name] = readers + 1
	if exclusive {
		c.readers[name] = exclusively
	}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.readers[name]--; exclusive || c.readers[name] == 0 {
			delete(c.readers, name)
		}
	}, nil
}

// readSavepoint reads the metadata of a savepoint in any state.
func (c *savepointCatalog) readSavepoint(ctx context.Context, name string) (*checkpoint.Savepoint, error) {
	err := error(checkpoint.ErrNotExist)
	var s *checkpoint.Savepoint
	if wellFormed(name) {
		s, err = checkpoint.ReadSavepoint(ctx, c.storage, name)
	}
	if errors.Is(err, checkpoint.ErrNotExist) {
		return nil, status.Error(status.NotFound, "unknown-savepoint", "no such savepoint",
			fmt.Sprintf("savepoint %q does not exist; see weir savepoints list", name))
	}
	return s, unusable(name, err)
}

// completeSavepoint reads the metadata of a savepoint and requires it to be complete.
func (c *savepointCatalog) completeSavepoint(ctx context.Context, name string) (*checkpoint.Savepoint, error) {
	s, err := c.readSavepoint(ctx, name)
	if err == nil && s.State != checkpoint.SavepointComplete {
		err = status.Error(status.Conflict, "savepoint-incomplete", "the savepoint is not complete",
			strings.TrimSpace(fmt.Sprintf("savepoint %s is %s %s", name, s.State, s.Failed)))
	}
	return s, err
}

// unusable turns an error about a savepoint's files into an API error.
func unusable(name string, err error) error {
	if errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) {
		return status.Error(status.Conflict, "savepoint-damaged", "the savepoint cannot be read",
			fmt.Sprintf("%v\nrestore its files, or delete it with weir savepoints delete %s", err, name))
	}
	return err
}

// abandonSavepoints marks the savepoints that an earlier leader left unfinished as failed. It works
// in the background so that takeovers are not delayed, and keeps them locked meanwhile.
func (c *savepointCatalog) abandonSavepoints(ctx context.Context) error {
	names, err := checkpoint.BegunSavepoints(ctx, c.storage)
	held := map[string]func(){}
	for _, name := range names {
		release, taken := c.reserve(name, true)
		if err = errors.Join(err, taken); taken == nil {
			held[name] = release
		}
	}
	c.background.Go(func() error {
		for name, release := range held {
			s, err := checkpoint.ReadSavepoint(ctx, c.storage, name)
			if err == nil && s.State == checkpoint.SavepointBegun {
				err = s.Fail(ctx, c.storage, "the JobManager stopped while writing it")
			}
			if err != nil && !errors.Is(err, checkpoint.ErrExists) && ctx.Err() == nil { // ErrExists means it was completed meanwhile
				c.log.Warn("cannot clean up an unfinished savepoint; retrying at the next start", "savepoint", name, "err", err)
			}
			release()
		}
		return nil
	})
	return err
}

// startFrom checks that a job can start from a savepoint, and returns it.
func (c *savepointCatalog) startFrom(ctx context.Context, job *functions.Job, name string, allowUnrestored bool) (*checkpoint.Savepoint, error) {
	s, err := c.completeSavepoint(ctx, name)
	if err != nil {
		return nil, err
	}
	err = s.Dictionary.Fits(job)
	for i := range s.Versions {
		if err == nil {
			err = s.Dictionary.Compatible(&s.Versions[i], job)
		}
	}
	if err != nil {
		return nil, status.Error(status.Conflict, "state-incompatible", "the savepoint has incompatible state types",
			fmt.Sprintf("savepoint %s: %v; nothing was changed", s.Name, err))
	}
	if lost := unrestored(s.Spec(), job); len(lost) > 0 && !allowUnrestored {
		return nil, status.Error(status.Conflict, "savepoint-of-another-job", "the job cannot restore all of the savepoint", fmt.Sprintf(
			"savepoint %s is from job %s, and job %s has no %s; nothing was changed\nadd it, or skip it with --allow-non-restored-state",
			s.Name, s.Job, job.Name, strings.Join(lost, ", no ")))
	}
	keys, err := c.unsentOf(ctx, s)
	for _, key := range keys {
		if !jobspec.Clusters(job)[key] {
			return nil, status.Error(status.Conflict, "savepoint-of-another-job", "the job cannot restore all of the savepoint", fmt.Sprintf(
				"savepoint %s holds unacknowledged at-least-once output for a Kafka cluster that job %s does not use; nothing was changed\n"+
					"add %v to the job, or use a savepoint from weir stop --savepoint, which holds no output", s.Name, job.Name, jobspec.Addresses(s.Spec())[key]))
		}
	}
	return s, err
}

// unsentOf returns the keys of the clusters for which a savepoint holds at-least-once output.
func (c *savepointCatalog) unsentOf(ctx context.Context, s *checkpoint.Savepoint) (keys []string, err error) {
	file, err := checkpoint.OpenSnapshot(ctx, c.storage, s.Manifest().Snapshots[0])
	if err != nil {
		return nil, unusable(s.Name, err)
	}
	for _, section := range file.Sections() {
		if key, unsent := strings.CutPrefix(section.Name, wire.SendSection); unsent && section.Kind == checkpoint.KindOutbox && section.Length > 0 {
			keys = append(keys, key)
		}
	}
	return keys, file.Close()
}

// unrestored lists the functions, ingresses and schedules of old that next lacks.
func unrestored(old, next *functions.Job) (lost []string) {
	has := map[string]bool{}
	for _, name := range jobspec.FunctionNames(next) {
		has["function "+name] = true
	}
	for i := range next.Ingresses {
		has["ingress "+next.Ingresses[i].ID] = true
	}
	for i := range next.Schedules {
		has["schedule "+next.Schedules[i].ID] = true
	}
	for _, name := range jobspec.FunctionNames(old) {
		if !has["function "+name] {
			lost = append(lost, "function "+name)
		}
	}
	for i := range old.Ingresses {
		if id := "ingress " + old.Ingresses[i].ID; !has[id] {
			lost = append(lost, id)
		}
	}
	for i := range old.Schedules {
		if id := "schedule " + old.Schedules[i].ID; !has[id] {
			lost = append(lost, id)
		}
	}
	return lost
}

// open returns a complete savepoint, which cannot be deleted until release is called.
func (c *savepointCatalog) open(ctx context.Context, name string) (s *checkpoint.Savepoint, release func(), err error) {
	if release, err = c.reserve(name, false); err != nil {
		return nil, nil, err
	}
	if s, err = c.completeSavepoint(ctx, name); err != nil {
		release()
		return nil, nil, err
	}
	return s, release, nil
}

// savepointUsers finds the jobs that still read a savepoint's files.
type savepointUsers interface {
	usersOf(context.Context, *checkpoint.Savepoint) ([]string, error)
}

// delete removes a savepoint in any state, unless a job still reads it.
func (c *savepointCatalog) delete(ctx context.Context, name string, jobs savepointUsers, l admission.Leader) error {
	release, err := c.reserve(name, true)
	if err != nil {
		return err
	}
	defer release()
	s, err := c.readSavepoint(ctx, name)
	if err != nil {
		all, unlisted := checkpoint.ListSavepoints(ctx, c.storage) // includes damaged ones
		if unlisted != nil || !slices.ContainsFunc(all, func(s *checkpoint.Savepoint) bool { return s.Name == name }) {
			return err
		}
		s = &checkpoint.Savepoint{Name: name}
	}
	users, err := jobs.usersOf(ctx, s)
	if err != nil {
		return err
	}
	if len(users) > 0 {
		return status.Error(status.Conflict, "savepoint-in-use", "a job still reads the savepoint", fmt.Sprintf(
			"job %s was started from savepoint %s and still uses its files; try again after the job has copied them and its older checkpoints have expired",
			strings.Join(users, ", "), name))
	}
	if err := l.Check(ctx); err != nil { // a new leader may have started a job from it
		return err
	}
	return s.Delete(ctx, c.storage)
}
