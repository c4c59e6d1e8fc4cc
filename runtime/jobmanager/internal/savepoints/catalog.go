// Package savepoints names, locks, checks and deletes savepoints. See [Catalog].
package savepoints

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Catalog manages stored savepoints, which outlive their jobs.
//
// It keeps conflicting operations apart with one lock per name: exclusive to create or delete a
// savepoint, and shared to read or restore it. A job that has started from a savepoint holds no
// lock but may still use its files, so Delete also asks for such jobs. The savepoint itself is
// written by the job's master.
type Catalog struct {
	storage    checkpoint.Storage
	log        *slog.Logger
	background *errgroup.Group

	counts atomic.Uint64 // calls of Count

	mu      sync.Mutex
	readers map[string]int // by name, for savepoints in use
	counted uint64         // the latest call of Count that has a result
}

// New returns the catalog of a storage. Its cleanups run in background.
func New(storage checkpoint.Storage, log *slog.Logger, background *errgroup.Group) *Catalog {
	return &Catalog{storage: storage, log: log, background: background, readers: map[string]int{}}
}

// exclusively is the reader count of a savepoint that is being created or deleted.
const exclusively = -1

// Lock takes a shared or exclusive lock on a savepoint without waiting, and returns its release.
func (c *Catalog) Lock(name string, exclusive bool) (func(), error) {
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

// Read reads the metadata of a savepoint in any state.
func (c *Catalog) Read(ctx context.Context, name string) (*checkpoint.Savepoint, error) {
	err := error(checkpoint.ErrNotExist)
	var s *checkpoint.Savepoint
	if wellFormed(name) {
		s, err = checkpoint.ReadSavepoint(ctx, c.storage, name)
	}
	if errors.Is(err, checkpoint.ErrNotExist) {
		return nil, status.Error(status.NotFound, "unknown-savepoint", "no such savepoint",
			fmt.Sprintf("savepoint %q does not exist; see weir savepoints list", name))
	}
	return s, ExplainDamage(name, err)
}

// Count passes the sizes of all savepoints to store, by namespace and job.
func (c *Catalog) Count(ctx context.Context, store func(map[string]map[string]int64)) {
	turn := c.counts.Add(1)
	list, err := checkpoint.ListSavepoints(ctx, c.storage)
	sizes := map[string]map[string]int64{}
	for _, s := range list {
		if s.State != checkpoint.SavepointComplete {
			continue
		}
		namespace := s.Spec().Namespace
		if sizes[namespace] == nil {
			sizes[namespace] = map[string]int64{}
		}
		sizes[namespace][s.Job] += s.Bytes()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && turn > c.counted { // after an error, the next call corrects the sizes
		c.counted = turn
		store(sizes)
	}
}

// readComplete reads the metadata of a savepoint and requires it to be complete.
func (c *Catalog) readComplete(ctx context.Context, name string) (*checkpoint.Savepoint, error) {
	s, err := c.Read(ctx, name)
	if err == nil && s.State != checkpoint.SavepointComplete {
		err = status.Error(status.Conflict, "savepoint-incomplete", "the savepoint is not complete",
			strings.TrimSpace(fmt.Sprintf("savepoint %s is %s %s", name, s.State, s.Failed)))
	}
	return s, err
}

// ExplainDamage turns an error about a savepoint's files into an API error.
func ExplainDamage(name string, err error) error {
	if errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) {
		return status.Error(status.Conflict, "savepoint-damaged", "the savepoint cannot be read",
			fmt.Sprintf("%v\nrestore its files, or delete it with weir savepoints delete %s", err, name))
	}
	return err
}

// FailUnfinished marks the savepoints that an earlier leader left unfinished as failed. It works
// in the background so that takeovers are not delayed, and keeps them locked meanwhile.
func (c *Catalog) FailUnfinished(ctx context.Context) error {
	names, err := checkpoint.BegunSavepoints(ctx, c.storage)
	held := map[string]func(){}
	for _, name := range names {
		release, taken := c.Lock(name, true)
		if err = errors.Join(err, taken); taken == nil {
			held[name] = release
		}
	}
	c.background.Go(func() error {
		for _, name := range slices.Sorted(maps.Keys(held)) {
			s, err := checkpoint.ReadSavepoint(ctx, c.storage, name)
			if err == nil && s.State == checkpoint.SavepointBegun {
				err = s.Fail(ctx, c.storage, "the JobManager stopped while writing it")
			}
			if err != nil && !errors.Is(err, checkpoint.ErrExists) && ctx.Err() == nil { // ErrExists means it was completed meanwhile
				c.log.Warn("cannot clean up an unfinished savepoint; retrying at the next start", "savepoint", name, "err", err)
			}
			held[name]()
		}
		return nil
	})
	return err
}

// CheckRestore checks that a job can start from a savepoint, and returns it. If the savepoint is
// readable, it is also returned with the refusals.
func (c *Catalog) CheckRestore(ctx context.Context, job *functions.Job, name string, allowUnrestored bool) (*checkpoint.Savepoint, error) {
	s, err := c.readComplete(ctx, name)
	if err != nil {
		return nil, err
	}
	var refusals []error
	if err := cmp.Or(s.Dictionary.Fits(job), Compatible(&s.Dictionary, s.Versions, job)); err != nil {
		refusals = append(refusals, status.Error(status.Conflict, "state-incompatible", "the savepoint has incompatible state types",
			fmt.Sprintf("savepoint %s: %v; nothing was changed", s.Name, err)))
	}
	accepted := deployplan.NewAcceptances(s.Spec().AcceptLoss, job.AcceptLoss)
	var lost, names []string
	for _, part := range unrestored(s.Spec(), job) {
		if name := deployplan.LossRemoved + " " + part; !allowUnrestored && !accepted.Accept(name) {
			lost, names = append(lost, part), append(names, name)
		}
	}
	if len(lost) > 0 {
		refusals = append(refusals, status.Error(status.Conflict, "savepoint-of-another-job", "the job cannot restore all of the savepoint", fmt.Sprintf(
			"savepoint %s is from job %s, and job %s has no %s; nothing was changed\nto keep its data, add it to the job\n%s",
			s.Name, s.Job, job.Name, strings.Join(lost, ", no "), accepted.Setting(names))))
	}
	if _, err := erased.Read(ctx, c.storage, s.Manifest()); err != nil {
		return nil, status.Join(append(refusals, ExplainDamage(s.Name, err))...)
	}
	keys, err := c.unsentOf(ctx, s)
	if err != nil {
		return nil, status.Join(append(refusals, err)...)
	}
	for _, key := range keys {
		if _, named := jobspec.Addresses(job)[key]; !named {
			refusals = append(refusals, status.Error(status.Conflict, "savepoint-of-another-job", "the job cannot restore all of the savepoint", fmt.Sprintf(
				"savepoint %s holds unacknowledged at-least-once output for a destination that job %s does not use; nothing was changed\n"+
					"add %v to the job, or use a savepoint from weir stop --savepoint, which holds no output", s.Name, job.Name, jobspec.Addresses(s.Spec())[key])))
		}
	}
	return s, status.Join(refusals...)
}

// Compatible checks a job's state types against the versions in a savepoint. The number of key
// groups may differ, because a restore converts it.
func Compatible(names *functions.Dictionary, saved []functions.Job, job *functions.Job) error {
	for _, version := range saved {
		version.KeyGroups = job.KeyGroups
		if err := names.Compatible(&version, job); err != nil {
			return err
		}
	}
	return nil
}

// unsentOf returns the keys of the clusters for which a savepoint holds at-least-once output.
func (c *Catalog) unsentOf(ctx context.Context, s *checkpoint.Savepoint) (keys []string, err error) {
	file, err := checkpoint.OpenSnapshot(ctx, c.storage, s.Manifest().Snapshots[0])
	if err != nil {
		return nil, ExplainDamage(s.Name, err)
	}
	for _, section := range file.Sections() {
		if key, unsent := strings.CutPrefix(section.Name, wire.SendSection); unsent && section.Kind == checkpoint.KindOutbox && section.Length > 0 {
			keys = append(keys, key)
		}
	}
	return keys, file.Close()
}

// unrestored lists the functions, ingresses and schedules of old that next neither has nor names.
func unrestored(old, next *functions.Job) []string {
	parts := func(job *functions.Job) (all []string) {
		for _, name := range jobspec.FunctionNames(job) {
			all = append(all, "function "+name)
		}
		for i := range job.Ingresses {
			all = append(all, "ingress "+job.Ingresses[i].ID)
		}
		for i := range job.Schedules {
			all = append(all, "schedule "+job.Schedules[i].ID)
		}
		return all
	}
	kept := parts(next)
	for _, in := range next.Ingresses {
		for _, id := range slices.Concat(in.KeepOffsetsOf, in.IgnoreOffsetsOf) {
			kept = append(kept, "ingress "+id)
		}
	}
	return slices.DeleteFunc(parts(old), func(part string) bool { return slices.Contains(kept, part) })
}

// Open returns a complete savepoint, which cannot be deleted until release is called.
func (c *Catalog) Open(ctx context.Context, name string) (s *checkpoint.Savepoint, release func(), err error) {
	if release, err = c.Lock(name, false); err != nil {
		return nil, nil, err
	}
	if s, err = c.readComplete(ctx, name); err != nil {
		release()
		return nil, nil, err
	}
	return s, release, nil
}

// Users finds the jobs that still read a savepoint's files.
type Users interface {
	UsersOf(context.Context, *checkpoint.Savepoint) ([]string, error)
	// DeletePointsOf deletes the restore points that need the files of a savepoint.
	DeletePointsOf(ctx context.Context, savepoint string) error
}

// Delete removes a savepoint in any state, unless a job still reads it.
func (c *Catalog) Delete(ctx context.Context, name string, jobs Users, l admission.Leader) error {
	release, err := c.Lock(name, true)
	if err != nil {
		return err
	}
	defer release()
	s, err := c.Read(ctx, name)
	if err != nil {
		all, unlisted := checkpoint.ListSavepoints(ctx, c.storage) // includes damaged ones
		if unlisted != nil || !slices.ContainsFunc(all, func(s *checkpoint.Savepoint) bool { return s.Name == name }) {
			return err
		}
		s = &checkpoint.Savepoint{Name: name}
	}
	users, err := jobs.UsersOf(ctx, s)
	if err != nil {
		return err
	}
	if len(users) > 0 {
		return status.Error(status.Conflict, "savepoint-in-use", "a job still reads the savepoint", fmt.Sprintf(
			"job %s was started from savepoint %s and still uses its files; try again after the job has copied them and its older checkpoints have expired",
			strings.Join(users, ", "), name))
	}
	if err := jobs.DeletePointsOf(ctx, name); err != nil {
		return err
	}
	if err := l.Check(ctx); err != nil { // a new leader may have started a job from it
		return err
	}
	return s.Delete(ctx, c.storage)
}

// savepointName matches NAME or NAME@NAMESPACE, which is used in file names and URL paths.
var savepointName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*(@[A-Za-z0-9._-]+)?$`)

func wellFormed(name string) bool { return len(name) <= 250 && savepointName.MatchString(name) }

// DefaultName returns a savepoint name made of a job's name and the current time.
func DefaultName(job string) string {
	name, namespace := qualified.Split(job)
	return qualified.Join(name+"-"+time.Now().UTC().Format("20060102T150405Z"), namespace)
}

// CheckName returns an error unless a new savepoint may have this name.
func CheckName(name string) error {
	if _, err := strconv.ParseUint(qualified.Name(name), 10, 64); err != nil && wellFormed(name) {
		return nil
	}
	return status.Error(status.Invalid, "savepoint-name", "invalid savepoint name",
		fmt.Sprintf("%q: use up to 250 letters, digits, '.', '_' and '-', starting with a letter or a digit; plain numbers are reserved for checkpoints", name))
}

// SavepointView is a savepoint as the API shows it.
type SavepointView struct {
	Name        string    `json:"name"`
	State       string    `json:"state" enum:"in-progress,complete,failed,damaged"`
	Error       string    `json:"error,omitempty" doc:"Why the savepoint is failed or damaged."`
	Job         string    `json:"job"`
	Namespace   string    `json:"namespace,omitempty" doc:"Namespace of the job, if known."`
	UID         string    `json:"uid" doc:"UID of the job."`
	Version     int       `json:"version" doc:"Version of the job."`
	Time        time.Time `json:"time,omitzero" doc:"When the savepoint was requested."`
	Checkpoint  uint64    `json:"checkpoint" doc:"Checkpoint that the savepoint was copied from."`
	KeyGroups   int       `json:"keyGroups"`
	Parallelism int       `json:"parallelism"`
	Files       int       `json:"files"`
	Bytes       int64     `json:"bytes"`
	Directory   string    `json:"directory" doc:"Directory of the savepoint in the checkpoint storage. A copy of the directory is a complete savepoint."`
	Functions   []string  `json:"functions"`
	UsedBy      []string  `json:"usedBy,omitempty" doc:"Jobs that were started from the savepoint and still read its files, which prevents its deletion. Omitted in lists."`

	RestorePoints int `json:"restorePoints,omitempty" doc:"Number of restore points that use its files, and are deleted with it. Omitted in lists."`
}

// NewSavepointView describes a savepoint.
func NewSavepointView(s *checkpoint.Savepoint) SavepointView {
	view := SavepointView{
		Name: s.Name, State: string(s.State), Error: s.Failed, Job: s.Job, UID: s.UID, Version: s.Version, Time: s.Time, Checkpoint: s.Checkpoint,
		KeyGroups: s.KeyGroups, Parallelism: s.Parallelism, Bytes: s.Bytes(), Directory: s.Directory(), Functions: []string{},
	}
	if len(s.Versions) > 0 {
		view.Namespace = s.Spec().Namespace
	}
	if s.State == checkpoint.SavepointComplete {
		view.Files, view.Functions = len(s.Manifest().Files()), jobspec.FunctionNames(s.Spec())
	}
	return view
}
