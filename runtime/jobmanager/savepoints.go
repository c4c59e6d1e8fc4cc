package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/qualified"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// savepointName matches NAME or NAME@NAMESPACE, which is used in file names and URL paths.
var savepointName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*(@[A-Za-z0-9._-]+)?$`)

func wellFormed(name string) bool { return len(name) <= 250 && savepointName.MatchString(name) }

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
}

// defaultName returns a savepoint name made of a job's name and the current time.
func defaultName(job string) string {
	name, namespace := qualified.Split(job)
	return qualified.Join(name+"-"+time.Now().UTC().Format("20060102T150405Z"), namespace)
}

// checkName returns an error unless a new savepoint may have this name.
func checkName(name string) error {
	if _, err := strconv.ParseUint(qualified.Name(name), 10, 64); err != nil && wellFormed(name) {
		return nil
	}
	return status.Error(status.Invalid, "savepoint-name", "invalid savepoint name",
		fmt.Sprintf("%q: use up to 250 letters, digits, '.', '_' and '-', starting with a letter or a digit; plain numbers are reserved for checkpoints", name))
}

// CreateSavepoint makes a savepoint of a job that runs, or is at rest, and returns when it is complete. An empty name is made of the
// job's and the time. When the caller goes away it is completed all the same.
func (m *Manager) CreateSavepoint(ctx context.Context, job, name string) (SavepointView, error) {
	h, err := m.jobs.find(job)
	if err != nil {
		return SavepointView{}, err
	}
	if name == "" {
		name = defaultName(job)
	}
	if err := errors.Join(checkName(name), m.Ready(ctx), m.leader.Check(ctx)); err != nil {
		return SavepointView{}, err
	}
	release, err := m.savepoints.reserve(name, true)
	if err != nil {
		return SavepointView{}, err
	}
	s, err := h.savepoint(ctx, name, release)
	if err != nil {
		return SavepointView{}, err
	}
	return viewOf(s), nil
}

// StopWithSavepoint ends a job behind a final checkpoint, and makes a savepoint of that.
func (m *Manager) StopWithSavepoint(ctx context.Context, job, name string) (JobView, error) {
	if name == "" {
		name = defaultName(job)
	}
	if err := checkName(name); err != nil {
		return JobView{}, err
	}
	if _, err := checkpoint.ReadSavepoint(ctx, m.config.Storage, name); err != nil && !errors.Is(err, checkpoint.ErrNotExist) {
		return JobView{}, unusable(name, err)
	} else if err == nil {
		return JobView{}, status.Error(status.Conflict, "savepoint-exists", "the savepoint already exists",
			fmt.Sprintf("savepoint %s exists, and job %s was not stopped; choose another name", name, job))
	}
	view, err := m.Stop(ctx, job)
	if err != nil {
		return view, err
	}
	if view.State != Finished {
		return view, status.Error(status.TimedOut, "savepoint-not-made", "the job has not stopped, and no savepoint was made", fmt.Sprintf(
			"job %s is %s; see weir jobs %s, and run weir savepoints create %s after it has stopped",
			job, view.State, job, job))
	}
	s, err := m.CreateSavepoint(ctx, job, name)
	view.Savepoint = s.Name
	return view, err
}

// viewOf describes a savepoint.
func viewOf(s *checkpoint.Savepoint) SavepointView {
	view := SavepointView{
		Name: s.Name, State: string(s.State), Error: s.Failed, Job: s.Job, UID: s.UID, Version: s.Version, Time: s.Time, Checkpoint: s.Checkpoint,
		KeyGroups: s.KeyGroups, Parallelism: s.Parallelism, Bytes: s.Bytes(), Directory: s.Directory(), Functions: []string{},
	}
	if len(s.Versions) > 0 {
		view.Namespace = s.Spec().Namespace
	}
	if s.State == checkpoint.SavepointComplete {
		view.Files, view.Functions = 2+len(s.Segments), jobspec.FunctionNames(s.Spec())
	}
	return view
}

// Savepoints lists all savepoints by name, of jobs that are there and of others.
func (m *Manager) Savepoints(ctx context.Context) ([]SavepointView, error) {
	list, err := checkpoint.ListSavepoints(ctx, m.config.Storage)
	views := make([]SavepointView, 0, len(list))
	for _, s := range list {
		views = append(views, viewOf(s))
	}
	return views, err
}

// Savepoint describes one savepoint.
func (m *Manager) Savepoint(ctx context.Context, name string) (SavepointView, error) {
	s, err := m.savepoints.readSavepoint(ctx, name)
	if err != nil {
		return SavepointView{}, err
	}
	view := viewOf(s)
	used, err := m.jobs.usersOf(ctx, s)
	view.UsedBy = append(view.UsedBy, used...)
	return view, err
}

// usersOf returns the jobs that read files of a savepoint, or are about to.
func (d *directory) usersOf(ctx context.Context, s *checkpoint.Savepoint) (jobs []string, err error) {
	for _, h := range d.all() {
		info, err := h.inspect(ctx)
		if h.gone(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if from := info.Record.From; from == nil || from.Savepoint != s.Name {
			continue
		}
		named, empty, err := info.Log.Names(ctx, s.Directory())
		if err != nil {
			return nil, err
		}
		borrowed := func(ref checkpoint.FileRef) bool { return strings.HasPrefix(ref.Name, s.Directory()) }
		if named || empty || info.Saving != nil && slices.ContainsFunc(info.Saving.Files(), borrowed) {
			jobs = append(jobs, h.name)
		}
	}
	return jobs, nil
}

// VerifySavepoint reads all of a savepoint, and compares it with its checksums.
func (m *Manager) VerifySavepoint(ctx context.Context, name string) (SavepointView, error) {
	if err := m.Ready(ctx); err != nil {
		return SavepointView{}, err
	}
	s, release, err := m.savepoints.open(ctx, name)
	if err != nil {
		return SavepointView{}, err
	}
	defer release()
	return viewOf(s), unusable(name, s.Verify(ctx, m.config.Storage))
}

// DeleteSavepoint removes a savepoint that no job reads any more, complete or not.
func (m *Manager) DeleteSavepoint(ctx context.Context, name string) error {
	if err := errors.Join(m.Ready(ctx), m.leader.Check(ctx)); err != nil {
		return err
	}
	return m.savepoints.delete(ctx, name, m.jobs, *m.leader)
}

// SavepointIDs returns the sorted cluster-wide names of all savepoints, without reading their files.
func (m *Manager) SavepointIDs(ctx context.Context) (ids []string, _ error) {
	const prefix = "savepoints/"
	files, err := m.config.Storage.List(ctx, prefix)
	for _, file := range files {
		if id, _, ok := strings.Cut(strings.TrimPrefix(file, prefix), "/"); ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}
