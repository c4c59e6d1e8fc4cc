package backups

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/failpoint"
	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Restore adds the selected part of a backup to this installation. It changes nothing that exists,
// so repeating it finishes one that was interrupted.
func (s *Service) Restore(ctx context.Context, location, name string, selection backup.Selection) (backup.RestorePlan, error) {
	return at(ctx, s, location, restores, func(storage checkpoint.Storage) (backup.RestorePlan, error) {
		f, x, err := s.usable(ctx, storage, name)
		if err != nil {
			return backup.RestorePlan{}, err
		}
		r := &restorer{Service: s, from: f, index: x, selection: selection, stored: map[string]bool{}}
		r.plan = backup.RestorePlan{Backup: name, DryRun: selection.DryRun, Jobs: []backup.JobPlan{}}
		if err = r.planJobs(ctx); err == nil {
			err = r.planNamespaces(ctx)
		}
		if err != nil {
			return r.plan, explainDamage(name, err)
		}
		r.plan.Warnings = append(r.plan.Warnings, r.newerCopies(ctx)...)
		if !selection.DryRun {
			err = r.apply(ctx)
		}
		done := fmt.Sprintf("jobs that are restored and paused: %d", r.restored)
		if err != nil {
			return r.plan, status.Error(status.Unavailable, "backup-failed", "the restore is incomplete", fmt.Sprintf("%v\n%s; repeat the restore to add the rest", err, done))
		}
		if len(r.damaged) > 0 {
			return r.plan, status.Error(status.Conflict, "backup-damaged", "some jobs in the backup are damaged", fmt.Sprintf(
				"%v\n%s; restore the damaged ones from another backup", errors.Join(r.damaged...), done))
		}
		return r.plan, nil
	})
}

// restorer carries out one restore.
type restorer struct {
	*Service
	from      folder
	index     *index
	selection backup.Selection
	plan      backup.RestorePlan

	jobs       []backup.SavedJob
	namespaces map[string]bool // of the selected jobs
	quotas     map[string]functions.Quota
	store      *access.Store
	access     *access.Saved

	stored   map[string]bool // modules, by digest
	restored int
	damaged  []error // of single jobs, which do not keep the others from being restored
}

func refuse(format string, args ...any) error {
	return status.Error(status.Conflict, "backup-not-restorable", "the backup cannot be restored here", fmt.Sprintf(format, args...)+"\nnothing was changed")
}

// selectJobs returns the selected jobs, whether they were saved or not.
func (r *restorer) selectJobs() ([]backup.SavedJob, error) {
	name, namespace := qualified.Split(r.selection.Job)
	var names []string
	selected := slices.DeleteFunc(slices.Concat(r.index.Jobs, r.index.Failed), func(j backup.SavedJob) bool {
		other := func(wanted, actual string) bool { return wanted != "" && wanted != actual }
		if other(name, qualified.Name(j.Name)) || other(namespace, j.Namespace) || other(r.selection.Namespace, j.Namespace) {
			return true
		}
		names = append(names, qualified.Join(qualified.Name(j.Name), j.Namespace))
		return false
	})
	switch {
	case r.selection.Job == "":
	case len(selected) == 0:
		return nil, refuse("backup %s has no job %q; see weir backups describe %[1]s", r.from.name, r.selection.Job)
	case len(selected) > 1:
		return nil, refuse("backup %s has %d jobs named %s; use one of %s", r.from.name, len(selected), name, strings.Join(names, ", "))
	case selected[0].Error != "":
		return nil, refuse("backup %s could not save job %s: %s\nuse an earlier backup", r.from.name, r.selection.Job, selected[0].Error)
	}
	return selected, nil
}

func (r *restorer) planJobs(ctx context.Context) error {
	if !r.Masters.Endpoint.AllSupport(wire.FeatureBackupReplay) {
		return refuse("a process of the cluster runs an older release; finish the rolling upgrade first")
	}
	selected, err := r.selectJobs()
	if err != nil {
		return err
	}
	own, err := r.history.load(ctx)
	if err != nil {
		return err
	}
	r.namespaces = map[string]bool{}
	var conflicts []string
	sources := &sources{Service: r.Service}
	for _, entry := range selected {
		r.namespaces[entry.Namespace] = true
		switch {
		case r.Jobs.ByUID(entry.UID) != nil:
			r.plan.Exist = append(r.plan.Exist, entry.Name)
			continue
		case r.selection.Job == "" && own.Fates[refOf(entry.Name, entry.Namespace)] == startsEmpty:
			r.plan.Warnings = append(r.plan.Warnings, fmt.Sprintf("job %s is left out, because of weir backups start-empty", entry.Name))
			continue
		case entry.Error != "":
			r.plan.Failed = append(r.plan.Failed, entry)
			continue
		}
		j, err := r.from.readJob(ctx, entry.Name)
		if isDamage(err) {
			r.damaged = append(r.damaged, err)
			continue
		}
		if err != nil {
			return err
		}
		record := j.record.FromBackup(r.from.name, entry.Time)
		if err := r.checkVacant(ctx, record); err != nil {
			conflicts = append(conflicts, fmt.Sprintf("job %s: %v", entry.Name, err))
			continue
		}
		p, err := sources.plan(ctx, r.from, record, j.manifest(), backup.Confirmation{})
		if isDamage(err) {
			r.damaged = append(r.damaged, err)
			continue
		}
		if err != nil {
			return err
		}
		r.jobs, r.plan.Jobs = append(r.jobs, entry), append(r.plan.Jobs, p.JobPlan)
	}
	if len(conflicts) > 0 {
		return refuse("%s\ndelete what is in the way, or select other jobs with --job or --namespace", strings.Join(conflicts, "\n"))
	}
	return nil
}

// checkVacant returns an error if another job has the name or a function of a job.
func (r *restorer) checkVacant(ctx context.Context, record *registry.Record) error {
	job := &record.Version(record.Current).Job
	if r.Jobs.Get(job.Name) != nil || r.Jobs.InNamespace(job.Namespace, qualified.Name(job.Name)) != nil {
		return errors.New("another job has this name")
	}
	if len(r.Masters.Reaper.Unreleased(job.Name)) > 0 {
		return errors.New("a deleted job of this name is still releasing its replication slot; try again later")
	}
	return r.Jobs.CheckFunctions(ctx, job)
}

// planNamespaces finds the quotas, policies, tokens and audit entries to add. A job cannot run without
// its namespace's policy, so that comes with it. Tokens do not.
func (r *restorer) planNamespaces(ctx context.Context) (err error) {
	whole := func(namespace string) bool {
		return r.selection.Job == "" && (r.selection.Namespace == "" || r.selection.Namespace == namespace)
	}
	settings := func(namespace string) bool { return whole(namespace) || r.namespaces[namespace] }
	r.quotas = maps.Clone(r.index.Quotas)
	maps.DeleteFunc(r.quotas, func(namespace string, _ functions.Quota) bool {
		view, _ := r.Masters.Quotas.View(namespace)
		return !settings(namespace) || view.Limits != functions.Quota{}
	})
	maps.DeleteFunc(r.index.Usage, func(namespace string, _ wire.UsageTotals) bool { return !settings(namespace) })
	saved := &access.Saved{}
	if err := readSealed(ctx, r.from, accessFile, saved); err != nil {
		return err
	}
	if r.store, err = access.OpenStore(ctx, r.Masters.Storage); err != nil {
		return err
	}
	if r.selection.Job == "" && r.selection.Namespace != "" {
		if _, quota := r.index.Quotas[r.selection.Namespace]; len(r.namespaces) == 0 && !quota && !saved.Has(r.selection.Namespace) {
			return refuse("backup %s has no namespace %q; see weir backups describe %[1]s", r.from.name, r.selection.Namespace)
		}
		r.namespaces[r.selection.Namespace] = true
	}
	if !whole(access.AllNamespaces) {
		r.store.Inherit(saved, slices.Collect(maps.Keys(r.namespaces)))
	}
	if r.access, err = r.store.Missing(ctx, saved, settings, whole); err != nil {
		return err
	}
	p := &r.plan
	p.Tokens, p.Policies = r.access.Count()
	p.Quotas, p.AuditEntries = len(r.quotas), len(r.access.Audit)
	return nil
}

func (r *restorer) apply(ctx context.Context) error {
	if err := r.store.Restore(ctx, r.access); err != nil {
		return err
	}
	if err := r.Usage.Flush(ctx, r.index.Usage); err != nil {
		return err
	}
	for namespace, quota := range r.quotas {
		if err := r.Masters.Quotas.Set(ctx, r.Leader, namespace, quota); err != nil {
			return err
		}
	}
	for i := range r.jobs {
		switch err := r.restoreJob(ctx, &r.jobs[i]); {
		case isDamage(err):
			r.damaged = append(r.damaged, fmt.Errorf("job %s: %w", r.jobs[i].Name, err))
		case err != nil:
			return fmt.Errorf("restore job %s: %w", r.jobs[i].Name, err)
		default:
			r.restored++
		}
	}
	return r.Leader.Check(ctx)
}

// restoreJob writes the job's modules, files and first manifest. Its record comes last, and creates it.
func (r *restorer) restoreJob(ctx context.Context, entry *backup.SavedJob) error {
	j, err := r.from.readJob(ctx, entry.Name)
	if err != nil {
		return err
	}
	record, registered := j.record.FromBackup(r.from.name, entry.Time), r.Masters.Registry
	release, err := r.Jobs.ReserveDeployment(&record.Version(record.Current).Job)
	if err != nil {
		return err
	}
	defer release()
	if err := errors.Join(r.checkVacant(ctx, record), r.Leader.Check(ctx)); err != nil {
		return err
	}
	above, err := registered.Vacate(ctx, record.Name)
	if err != nil {
		return err
	}
	r.Masters.Reaper.Spare(record.UID) // the job may have been deleted here
	if err := r.restoreModules(ctx, entry); err != nil {
		return err
	}
	switch earlier, err := registered.Newest(ctx, record.Name); {
	case err != nil:
		return err
	case earlier == nil || earlier.Deleted || earlier.UID != record.UID:
		if err := r.restoreState(ctx, j); err != nil {
			_ = deleteAll(ctx, r.Masters.Storage, registry.FilesPrefix(record.UID)) // or else the next try does
			return err
		}
	// An earlier restore failed to confirm its record. The next JobManager would load the job from
	// that record, so its files must stay.
	case earlier.Unconfirmed != nil && !earlier.Unconfirmed.Time.Equal(record.Unconfirmed.Time):
		return fmt.Errorf("an earlier restore has created it from backup %s; restore that backup again, and then delete the job", earlier.Unconfirmed.Backup)
	}
	failpoint.Hit("backup-job-copied")
	record.Sequence = max(record.Sequence, above)
	saving, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute) // or the record might have no master
	defer cancel()
	if err := registered.Save(saving, record); err != nil {
		r.Jobs.ReserveInDoubt(record)
		return err
	}
	h := r.Masters.Create(record)
	r.Jobs.Add(h)
	_, err = h.Inspect(ctx) // waits until the job shows as paused
	return err
}

func (r *restorer) restoreModules(ctx context.Context, entry *backup.SavedJob) error {
	for _, digest := range entry.Modules {
		if !r.stored[digest] {
			module, err := r.from.readModule(ctx, digest)
			if err == nil {
				err = r.Modules.Store(ctx, module)
			}
			if err != nil {
				return fmt.Errorf("module %s: %w", digest, err)
			}
			r.stored[digest] = true
		}
		if err := r.store.GrantModule(ctx, digest, entry.Namespace); err != nil {
			return err
		}
	}
	return nil
}

// firstNumber returns the number of a restored job's first checkpoint and attempt.
//
// The original has continued after the backup, and has left its numbers in Kafka's and PostgreSQL's
// markers, in Redis and with subscribers. The copy must start above them to take over, but cannot ask.
// So it reads a clock that is faster than any job's checkpoints. That also puts it above a copy that
// was restored earlier. If the clock is wrong, the job fails at a marker instead of losing output.
func firstNumber(saved *checkpoint.Manifest, now time.Time) uint64 {
	const tick = 100 * time.Microsecond
	return max(saved.Number+1, saved.Attempt+1, uint64(max(now.UnixNano(), 0)/int64(tick)))
}

// manifest returns the job's checkpoint, with the names that its files have in the backup.
func (j savedJob) manifest() *checkpoint.Manifest {
	return facts.FromBackup(j.facts, j.savepoint, &j.record.Version(j.record.Current).Job)
}

func (r *restorer) restoreState(ctx context.Context, j savedJob) error {
	storage, prefix := r.Masters.Storage, registry.FilesPrefix(j.record.UID)
	if err := deleteAll(ctx, storage, prefix); err != nil { // left by an interrupted restore
		return err
	}
	m, directory := j.manifest(), prefix+"backup-"+rand.Text()+"/"
	m.Number = firstNumber(m, time.Now())
	m.Attempt, m.Term, m.Epoch, m.Final = m.Number, 1, true, true
	for _, files := range [][]checkpoint.FileRef{m.Bases, m.Snapshots, m.Segments, m.Erasures, m.Unfinished, m.RunTimes} {
		for i, ref := range files {
			name := path.Base(ref.Name)
			if err := copyFile(ctx, r.from, ref.Name, storage, directory+name, j.savepoint.SHA256[name]); err != nil {
				return err
			}
			files[i].Name, files[i].Number = directory+name, m.Number
		}
	}
	log := checkpoint.OpenLog(storage, prefix)
	late, err := log.Latest(ctx)
	if err != nil {
		return err
	}
	if late != nil {
		return fmt.Errorf("checkpoint %d of an earlier restore has appeared since its files were deleted: %w; restore the backup again", late.Number, checkpoint.ErrExists)
	}
	return log.Append(ctx, m)
}

// copyFile copies a file, unless it lacks the expected SHA-256.
func copyFile(ctx context.Context, from checkpoint.Storage, name string, to checkpoint.Storage, as, expected string) error {
	file, err := from.Open(ctx, name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer file.Close() // it was only read
	return to.Create(ctx, as, func(w io.Writer) error {
		sum := sha256.New()
		_, err := io.CopyBuffer(io.MultiWriter(w, sum), io.NewSectionReader(file, 0, file.Size()), make([]byte, 1<<20))
		if err == nil && hex.EncodeToString(sum.Sum(nil)) != expected {
			err = fmt.Errorf("%s: %w", name, checkpoint.ErrDamaged)
		}
		return err
	})
}
