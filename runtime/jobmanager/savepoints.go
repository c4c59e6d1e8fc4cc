package jobmanager

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// savepointName is what a savepoint may be called: an element of a file's name, and of a path of the API.
var savepointName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,249}$`)

// SavepointView is a savepoint as the API shows it.
type SavepointView struct {
	Name        string    `json:"name"`
	State       string    `json:"state" enum:"in-progress,complete,failed,damaged"`
	Error       string    `json:"error,omitempty" doc:"why it is failed or damaged"`
	Job         string    `json:"job"`
	UID         string    `json:"uid" doc:"the job's"`
	Version     int       `json:"version" doc:"of the job"`
	Time        time.Time `json:"time,omitzero" doc:"when it was asked for"`
	Checkpoint  uint64    `json:"checkpoint" doc:"that it is a copy of"`
	KeyGroups   int       `json:"keyGroups"`
	Parallelism int       `json:"parallelism"`
	Files       int       `json:"files"`
	Bytes       int64     `json:"bytes"`
	Directory   string    `json:"directory" doc:"of its files in the storage of checkpoints; a copy of it is the same savepoint"`
	Functions   []string  `json:"functions"`
	UsedBy      []string  `json:"usedBy,omitempty" doc:"in the description of one alone: jobs that were started from it and still read its files; it cannot be deleted meanwhile"`
}

func defaultName(job string) string { return job + "-" + time.Now().UTC().Format("20060102T150405Z") }

func checkName(name string) error {
	if _, err := strconv.ParseUint(name, 10, 64); err != nil && savepointName.MatchString(name) {
		return nil
	}
	return refusal(http.StatusUnprocessableEntity, "savepoint-name", "not a name of a savepoint",
		fmt.Sprintf("%q: use up to 250 letters, digits, '.', '_' and '-', a letter or a digit first; a number alone is a checkpoint's", name))
}

// alone is how many readers a savepoint has that is being created or deleted.
const alone = -1

// reserve keeps a savepoint from being created or deleted beside anything else that is done with it; several may read it at once. The
// first return value gives it back.
func (m *Manager) reserve(name string, exclusive bool) (func(), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	readers := m.savepoints[name]
	if readers == alone || exclusive && readers > 0 {
		return nil, refusal(http.StatusConflict, "savepoint-in-progress", "something else is done with this savepoint",
			fmt.Sprintf("savepoint %s is being created, deleted, verified, or started from; try again when that is over", name))
	}
	m.savepoints[name] = readers + 1
	if exclusive {
		m.savepoints[name] = alone
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.savepoints[name]--; exclusive || m.savepoints[name] == 0 {
			delete(m.savepoints, name)
		}
	}, nil
}

// CreateSavepoint makes a savepoint of a job that runs, or is at rest, and returns when it is complete. An empty name is made of the
// job's and the time. When the caller goes away it is completed all the same.
func (m *Manager) CreateSavepoint(ctx context.Context, job, name string) (SavepointView, error) {
	j := m.master(job)
	if j == nil {
		return SavepointView{}, unknownJob(job)
	}
	if name == "" {
		name = defaultName(job)
	}
	if err := errors.Join(checkName(name), m.Ready(ctx), m.leading(ctx)); err != nil {
		return SavepointView{}, err
	}
	release, err := m.reserve(name, true)
	if err != nil {
		return SavepointView{}, err
	}
	var begun atomic.Int32 // 1: by the master, which gives the name back; 2: it will not be
	done := make(chan savingDone, 1)
	j.inbox.Put(func(ctx context.Context) error {
		if !begun.CompareAndSwap(0, 1) {
			return nil
		}
		return j.beginSaving(ctx, name, func(a savingDone) { release(); done <- a })
	})
	a, err := reply(ctx, j, done)
	if err != nil && begun.CompareAndSwap(0, 2) {
		release()
		return SavepointView{}, err
	}
	if err != nil { // one that has begun is answered, also behind the end of its master
		select {
		case a = <-done:
		case <-ctx.Done():
			return SavepointView{}, fmt.Errorf("savepoint %s goes on, see weir savepoints list: %w", name, ctx.Err())
		}
	}
	if a.err != nil {
		return SavepointView{}, a.err
	}
	return viewOf(a.savepoint), nil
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
		return JobView{}, refusal(http.StatusConflict, "savepoint-exists", "there is a savepoint of this name",
			fmt.Sprintf("savepoint %s exists, and job %s was not stopped; give another name", name, job))
	}
	view, err := m.Stop(ctx, job)
	if err != nil {
		return view, err
	}
	if view.State != Finished {
		return view, refusal(http.StatusGatewayTimeout, "savepoint-not-made", "the job has not stopped, and no savepoint was made", fmt.Sprintf(
			"job %s is %s: weir jobs %s shows why, and whether it may stop later; weir savepoints create %s makes one when it has",
			job, view.State, job, job))
	}
	s, err := m.CreateSavepoint(ctx, job, name)
	view.Savepoint = s.Name
	return view, err
}

func viewOf(s *checkpoint.Savepoint) SavepointView {
	view := SavepointView{
		Name: s.Name, State: string(s.State), Error: s.Failed, Job: s.Job, UID: s.UID, Version: s.Version, Time: s.Time, Checkpoint: s.Checkpoint,
		KeyGroups: s.KeyGroups, Parallelism: s.Parallelism, Bytes: s.Bytes(), Directory: s.Directory(), Functions: []string{},
	}
	if s.State == checkpoint.SavepointComplete {
		view.Files, view.Functions = 2+len(s.Segments), functionNames(s.Spec())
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
	s, err := m.readSavepoint(ctx, name)
	if err != nil {
		return SavepointView{}, err
	}
	view := viewOf(s)
	used, err := m.usersOf(ctx, s)
	view.UsedBy = append(view.UsedBy, used...)
	return view, err
}

// readSavepoint reads the description of a savepoint, in whatever state.
func (m *Manager) readSavepoint(ctx context.Context, name string) (*checkpoint.Savepoint, error) {
	err := error(checkpoint.ErrNotExist)
	var s *checkpoint.Savepoint
	if savepointName.MatchString(name) {
		s, err = checkpoint.ReadSavepoint(ctx, m.config.Storage, name)
	}
	if errors.Is(err, checkpoint.ErrNotExist) {
		return nil, refusal(http.StatusNotFound, "unknown-savepoint", "no such savepoint",
			fmt.Sprintf("savepoint %q does not exist; weir savepoints list lists those that do", name))
	}
	return s, unusable(name, err)
}

// unusable words what is wrong with a savepoint's files.
func unusable(name string, err error) error {
	if errors.Is(err, checkpoint.ErrDamaged) || errors.Is(err, checkpoint.ErrNewer) {
		return refusal(http.StatusConflict, "savepoint-damaged", "the savepoint cannot be read",
			fmt.Sprintf("%v; nothing is guessed\nbring its files back, or delete it with weir savepoints delete %s", err, name))
	}
	return err
}

// usersOf are the jobs that read files of a savepoint, or are about to.
func (m *Manager) usersOf(ctx context.Context, s *checkpoint.Savepoint) (jobs []string, err error) {
	for _, j := range m.all() {
		from, copied := false, false
		log, err := ask1(ctx, j, func() (*checkpoint.Log, error) {
			if from = j.record.From != nil && j.record.From.Savepoint == s.Name; !from { // no manifest of its can name the files
				return nil, nil
			}
			if j.saving != nil && j.saving.manifest != nil { // into another savepoint
				copied = slices.ContainsFunc(j.saving.manifest.Files(), func(ref checkpoint.FileRef) bool {
					return strings.HasPrefix(ref.Name, s.Directory())
				})
			}
			return j.manifests, nil
		})
		if m.gone(j, err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if !from {
			continue
		}
		named, empty, err := log.Names(ctx, s.Directory())
		if err != nil {
			return nil, err
		}
		if named || copied || empty && from {
			jobs = append(jobs, j.name)
		}
	}
	return jobs, nil
}

func isProblem(err error, kind string) bool {
	var p *router.Problem
	return errors.As(err, &p) && p.Type == kind
}

// VerifySavepoint reads all of a savepoint, and compares it with its checksums.
func (m *Manager) VerifySavepoint(ctx context.Context, name string) (SavepointView, error) {
	if err := m.Ready(ctx); err != nil {
		return SavepointView{}, err
	}
	release, err := m.reserve(name, false)
	if err != nil {
		return SavepointView{}, err
	}
	defer release()
	s, err := m.completeSavepoint(ctx, name)
	if err != nil {
		return SavepointView{}, err
	}
	return viewOf(s), unusable(name, s.Verify(ctx, m.config.Storage))
}

// completeSavepoint reads the description of a savepoint that a job can be started from.
func (m *Manager) completeSavepoint(ctx context.Context, name string) (*checkpoint.Savepoint, error) {
	s, err := m.readSavepoint(ctx, name)
	if err == nil && s.State != checkpoint.SavepointComplete {
		err = refusal(http.StatusConflict, "savepoint-incomplete", "the savepoint is not complete",
			strings.TrimSpace(fmt.Sprintf("savepoint %s is %s %s", name, s.State, s.Failed)))
	}
	return s, err
}

// DeleteSavepoint removes a savepoint that no job reads any more, complete or not.
func (m *Manager) DeleteSavepoint(ctx context.Context, name string) error {
	if err := errors.Join(m.Ready(ctx), m.leading(ctx)); err != nil {
		return err
	}
	release, err := m.reserve(name, true)
	if err != nil {
		return err
	}
	defer release()
	s, err := m.readSavepoint(ctx, name)
	damaged := false
	if err != nil {
		views, unlisted := m.Savepoints(ctx) // one that cannot be read can be deleted all the same
		damaged = unlisted == nil && slices.ContainsFunc(views, func(v SavepointView) bool { return v.Name == name })
		if !damaged {
			return err
		}
		s = &checkpoint.Savepoint{Name: name}
	}
	users, err := m.usersOf(ctx, s)
	if err != nil {
		return err
	}
	if len(users) > 0 {
		return refusal(http.StatusConflict, "savepoint-in-use", "a job still reads the savepoint", fmt.Sprintf(
			"job %s was started from savepoint %s, and has no copy of it yet; it makes one beside its first checkpoints, and forgets it with the manifests that name it",
			strings.Join(users, ", "), name))
	}
	if err := m.leading(ctx); err != nil { // who leads by now may have started a job from it
		return err
	}
	return s.Delete(ctx, m.config.Storage)
}

// abandonSavepoints says of savepoints that were begun under an earlier leader that they failed: in background, as who leads first of
// all takes jobs over. Until then nothing else can be done with them.
func (m *Manager) abandonSavepoints(ctx context.Context) error {
	names, err := checkpoint.BegunSavepoints(ctx, m.config.Storage)
	held := map[string]func(){}
	for _, name := range names {
		release, taken := m.reserve(name, true)
		if err = errors.Join(err, taken); taken == nil {
			held[name] = release
		}
	}
	m.background.Go(func() error {
		for name, release := range held {
			s, err := checkpoint.ReadSavepoint(ctx, m.config.Storage, name)
			if err == nil && s.State == checkpoint.SavepointBegun {
				err = s.Fail(ctx, m.config.Storage, "the JobManager ended while it was written")
			}
			if err != nil && !errors.Is(err, checkpoint.ErrExists) && ctx.Err() == nil { // that says that it was completed meanwhile
				m.config.Log.Warn("what is left of a savepoint is not removed; the next start tries again", "savepoint", name, "err", err)
			}
			release()
		}
		return nil
	})
	return err
}

// startFrom makes the plan of a job that is to start from a savepoint.
func (m *Manager) startFrom(ctx context.Context, job *functions.Job, options *DeployOptions) (*checkpoint.Savepoint, error) {
	s, err := m.completeSavepoint(ctx, options.Savepoint)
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
		return nil, refusal(http.StatusConflict, "state-incompatible", "the savepoint's state is of another type",
			fmt.Sprintf("savepoint %s: %v; nothing was changed", s.Name, err))
	}
	if lost := unrestored(s.Spec(), job); len(lost) > 0 && !options.AllowNonRestoredState {
		return nil, refusal(http.StatusConflict, "savepoint-of-another-job", "the job does not have all that the savepoint has", fmt.Sprintf(
			"savepoint %s is of job %s, and job %s has no %s; nothing was changed\nadd it, or deploy with --allow-non-restored-state, which leaves it behind",
			s.Name, s.Job, job.Name, strings.Join(lost, ", no ")))
	}
	keys, err := m.unsentOf(ctx, s)
	for _, key := range keys {
		if !clustersOf(job)[key] {
			return nil, refusal(http.StatusConflict, "savepoint-of-another-job", "the job does not have all that the savepoint has", fmt.Sprintf(
				"savepoint %s holds at-least-once output that its broker had not acknowledged, for a Kafka cluster that job %s does not name; nothing was changed\n"+
					"name %v, or start from a savepoint of weir stop --savepoint, which holds none", s.Name, job.Name, addressesOf(s.Spec())[key]))
		}
	}
	return s, err
}

// unsentOf are the clusters that a savepoint holds at-least-once output for, by their keys.
func (m *Manager) unsentOf(ctx context.Context, s *checkpoint.Savepoint) (keys []string, err error) {
	file, err := checkpoint.OpenSnapshot(ctx, m.config.Storage, s.Manifest().Snapshots[0])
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

// unrestored is what a savepoint's job had and another one has not.
func unrestored(old, next *functions.Job) (lost []string) {
	has := map[string]bool{}
	for _, name := range functionNames(next) {
		has["function "+name] = true
	}
	for i := range next.Ingresses {
		has["ingress "+next.Ingresses[i].ID] = true
	}
	for i := range next.Schedules {
		has["schedule "+next.Schedules[i].ID] = true
	}
	for _, name := range functionNames(old) {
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

// firstManifest is what a job that was started from a savepoint begins with.
func (j *master) firstManifest(ctx context.Context) (*checkpoint.Manifest, error) {
	s, err := checkpoint.ReadSavepoint(ctx, j.manager.config.Storage, j.record.From.Savepoint)
	if err == nil && s.State != checkpoint.SavepointComplete {
		err = fmt.Errorf("savepoint %s is %s: %w", s.Name, s.State, checkpoint.ErrNotExist)
	}
	if err != nil {
		return nil, fmt.Errorf("start job %s: %w", j.name, err)
	}
	m := s.Manifest()
	m.UID, m.Job, m.Version = j.record.UID, j.name, j.record.Current
	return m, nil
}
