package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/internal/shadow"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/savepoints"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// captureLimit is how long a backup waits for a job to finish a change, and to publish its output.
	captureLimit = 30 * time.Second
	// waitingJobs is how many jobs are captured at a time. In an outage, each takes captureLimit.
	waitingJobs = 32
	// copyingJobs is how many of them are copied at a time. Each holds a key group in memory.
	copyingJobs = 2
)

// Create writes a backup. The default name is the time. If ctx ends, the backup is abandoned.
func (s *Service) Create(ctx context.Context, location, name string) (backup.Backup, error) {
	return s.create(ctx, location, name, false)
}

func (s *Service) create(ctx context.Context, location, name string, scheduled bool) (backup.Backup, error) {
	if name != "" && !validName.MatchString(name) {
		return backup.Backup{}, status.Error(status.Invalid, "backup-name", "invalid backup name",
			fmt.Sprintf("%.250q: use up to 200 letters, digits, '.', '_' and '-', starting with a letter or a digit", name))
	}
	return at(ctx, s, location, writes, func(storage checkpoint.Storage) (backup.Backup, error) {
		own, err := s.history.begin(ctx)
		if err != nil {
			return backup.Backup{}, err
		}
		w := &writer{Service: s, copies: make(chan struct{}, copyingJobs), modules: map[string]func() error{}}
		w.index.Backup = backup.Backup{State: backup.Unfinished, Time: time.Now().UTC(), Installation: own.Installation, Scheduled: scheduled}
		if err := w.takeName(ctx, storage, name); err != nil {
			return backup.Backup{}, err
		}
		if err := w.write(ctx); err != nil {
			if unremoved := w.to.remove(context.WithoutCancel(ctx)); unremoved != nil {
				s.Log.Warn("cannot remove an unfinished backup; it expires later", "backup", w.to.name, "err", unremoved)
			}
			return backup.Backup{}, failed(w.to.name, err)
		}
		b := w.index.Backup
		s.Log.Info("backup written", "backup", b.Name, "jobs", len(b.Jobs), "failed", len(b.Failed), "bytes", b.Bytes)
		if err := s.history.finish(ctx, &b); err != nil {
			s.Log.Warn("cannot record a backup for the metrics and the schedule", "backup", b.Name, "err", err)
		}
		return b, nil
	})
}

func failed(name string, cause error) error {
	return status.Error(status.Unavailable, "backup-failed", "the backup was not written", fmt.Sprintf("backup %s: %v\nno job or earlier backup is affected", name, cause))
}

// writer writes one backup.
type writer struct {
	*Service
	to     folder
	copies chan struct{} // limits the jobs that are being copied

	mu      sync.Mutex // guards the fields below
	index   index
	modules map[string]func() error // by digest; each copies its module once
}

func (w *writer) takeName(ctx context.Context, storage checkpoint.Storage, name string) error {
	base := cmp.Or(name, w.index.Time.Format("20060102T150405Z"))
	for n, next := 2, base; ; n, next = n+1, fmt.Sprint(base, "-", n) {
		w.to, w.index.Name = folder{storage, next}, next
		files, err := w.to.List(ctx, "")
		if err == nil && len(files) > 0 {
			err = checkpoint.ErrExists
		} else if err == nil {
			err = writeSealed(ctx, w.to, begunFile, &w.index)
		}
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, checkpoint.ErrExists):
			return failed(next, err)
		case name != "":
			return status.Error(status.Conflict, "backup-name", "the backup already exists",
				fmt.Sprintf("backup %s exists; choose another name, or delete it with weir backups delete %[1]s", name))
		}
	}
}

func (w *writer) write(ctx context.Context) error {
	if err := w.saveJobs(ctx); err != nil {
		return err
	}
	store, err := access.OpenStore(ctx, w.Masters.Storage)
	if err != nil {
		return err
	}
	saved, err := store.Save(ctx)
	if err != nil {
		return err
	}
	if err := writeSealed(ctx, w.to, accessFile, saved); err != nil {
		return err
	}
	x := &w.index
	x.State, x.Quotas, x.Usage = backup.Complete, map[string]functions.Quota{}, w.Usage.Stored()
	if len(x.Failed) > 0 {
		x.State = backup.Partial
	}
	for _, namespace := range w.Masters.Quotas.Namespaces() {
		if view, _ := w.Masters.Quotas.View(namespace); view.Limits != (functions.Quota{}) {
			x.Quotas[namespace] = view.Limits
		}
	}
	byName := func(a, b backup.SavedJob) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(x.Jobs, byName)
	slices.SortFunc(x.Failed, byName)
	failpoint.Hit("backup-written")
	if err := w.Leader.Check(ctx); err != nil { // a new leader may be expiring the files
		return err
	}
	if err := writeSealed(ctx, w.to, indexFile, x); err != nil {
		return err
	}
	return w.Leader.Check(ctx)
}

// saveJobs captures each job after the jobs that call it. A callee then has every call whose result
// its caller has, and it recognizes the idempotency key of a call that the caller sends again.
func (w *writer) saveJobs(ctx context.Context) error {
	jobs := slices.DeleteFunc(w.Jobs.All(), func(h *master.Handle) bool { return shadow.IsFork(h.Name) })
	callers := map[*master.Handle][]*master.Handle{}
	for _, h := range jobs {
		for _, service := range h.Spec().Services {
			namespace, name, qualified := strings.Cut(service.Job, "/")
			if !qualified {
				namespace, name = h.Spec().Namespace, service.Job
			}
			if callee := w.Jobs.InNamespace(namespace, name); callee != nil {
				callers[callee] = append(callers[callee], h)
			}
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(waitingJobs)
	started := map[*master.Handle]chan struct{}{} // closed after the capture; nil within a cycle of calls
	var start func(*master.Handle) chan struct{}
	start = func(h *master.Handle) chan struct{} {
		if captured, visited := started[h]; visited {
			return captured
		}
		started[h] = nil
		var after []chan struct{}
		for _, caller := range callers[h] {
			if captured := start(caller); captured != nil {
				after = append(after, captured)
			}
		}
		captured := make(chan struct{})
		group.Go(func() error {
			for _, c := range after {
				<-c
			}
			return w.saveJob(ctx, h, captured)
		})
		started[h] = captured
		return captured
	}
	for _, h := range jobs {
		start(h)
	}
	return group.Wait()
}

// saveJob adds a job to the index, as saved or failed. Its error ends the backup.
func (w *writer) saveJob(ctx context.Context, h *master.Handle, captured chan struct{}) error {
	entry := backup.SavedJob{Name: h.Name, Namespace: h.Spec().Namespace, UID: h.UID}
	c, err := h.Capture(ctx, captureLimit)
	close(captured)
	saved, bytes := entry, int64(0)
	if err == nil {
		w.copies <- struct{}{}
		bytes, err = w.copyJob(h.Charged(ctx), c, &saved)
		<-w.copies
		c.Release()
	}
	if ctx.Err() != nil || status.Is(err, "stopping") {
		return cmp.Or(ctx.Err(), err)
	}
	if err != nil {
		if err := errors.Join(deleteAll(ctx, w.to, "savepoints/"+h.Name+"/"), deleteAll(ctx, w.to, "jobs/"+h.Name+"/")); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		w.index.Jobs, w.index.Bytes = append(w.index.Jobs, saved), w.index.Bytes+bytes
	case !h.Deleted():
		entry.Error = err.Error()
		w.index.Failed = append(w.index.Failed, entry)
		w.Log.Warn("cannot back up a job", "backup", w.to.name, "job", h.Name, "err", err)
	}
	return nil
}

func (w *writer) copyJob(ctx context.Context, c *master.Capture, entry *backup.SavedJob) (bytes int64, _ error) {
	r, m := c.Record, c.Manifest
	job := &r.Version(r.Current).Job
	entry.Version, entry.Checkpoint, entry.Time, entry.Needs = r.Current, m.Number, c.Time, access.Needs(job)
	entry.RandomKeys = len(job.Services) > 0 && m.Secret == nil
	if r.Unconfirmed != nil { // its state is as old as the backup that it came from
		entry.Time = r.Unconfirmed.Time
	} else if r.Resumption != nil {
		entry.Time = r.Resumption.Time
	}
	required := append(savepoints.ModulesOf(job), savepoints.RunModules(m)...)
	wanted := slices.Clone(required)
	for i := range r.Versions {
		wanted = append(wanted, savepoints.ModulesOf(&r.Versions[i].Job)...)
	}
	slices.Sort(wanted)
	for _, digest := range slices.Compact(wanted) {
		err := w.copyModule(ctx, digest)
		if err == nil {
			entry.Modules = append(entry.Modules, digest)
			continue
		}
		// Only a rollback needs the module of an earlier version.
		if lost := errors.Is(err, checkpoint.ErrNotExist) || errors.Is(err, checkpoint.ErrDamaged); !lost || slices.Contains(required, digest) {
			return 0, err
		}
	}
	s := r.Savepoint(r.Name)
	if err := s.Begin(ctx, w.to); err != nil {
		return 0, err
	}
	if err := savepoints.Write(ctx, redirected{w.Masters.Storage, w.to}, s, m); err != nil {
		return 0, err
	}
	if err := s.Complete(ctx, w.to); err != nil {
		return 0, err
	}
	record, err := r.ForBackup().Encode()
	if err != nil {
		return 0, err
	}
	kept, err := checkpoint.EncodeManifest(facts.Backup(m))
	if err != nil {
		return 0, err
	}
	return s.Bytes(), errors.Join(writeFile(ctx, w.to, recordFile(r.Name), record), writeFile(ctx, w.to, factsFile(r.Name), kept))
}

func (w *writer) copyModule(ctx context.Context, digest string) error {
	w.mu.Lock()
	if w.modules[digest] == nil {
		w.modules[digest] = sync.OnceValue(func() error {
			module, err := w.Modules.Get(digest)
			if err != nil {
				return err
			}
			w.mu.Lock()
			w.index.Bytes += int64(len(module))
			w.mu.Unlock()
			return writeFile(ctx, w.to, moduleFile(digest), module)
		})
	}
	once := w.modules[digest]
	w.mu.Unlock()
	return once()
}

// redirected reads from one storage and writes to another, so that a backup takes no room in the
// checkpoint storage.
type redirected struct {
	checkpoint.Storage
	to folder
}

func (r redirected) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return r.to.Create(ctx, name, write)
}
