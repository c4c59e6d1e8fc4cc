package backups

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weir-run/weir/internal/base/qualified"
	"github.com/weir-run/weir/internal/shared/backup"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// listingAge is how long a listing of the backups, or its failure, is used without another attempt.
	listingAge = 10 * time.Second
	// A listing that has a predecessor gets less time, because new jobs wait for it.
	firstListingLimit = time.Minute
	listingLimit      = 10 * time.Second
)

// listing is what an installation has seen of the backups of others. An entry outlives its backup,
// unless that is deleted through this installation, because a volume that is not mounted looks empty.
type listing struct {
	Storage string                    `json:"storage"`
	Jobs    map[string]backup.Missing `json:"jobs,omitempty"`    // by NAME@NAMESPACE
	Damaged string                    `json:"damaged,omitempty"` // a backup that could have any job
}

// fate says why a job is not lost, even if a listing has it.
type fate string

const (
	had         fate = "had"   // it was confirmed or deleted here
	startsEmpty fate = "empty" // until it is deleted
)

// lister lets all callers share one listing.
type lister struct {
	turn *semaphore.Weighted // guards the fields below
	at   time.Time
	err  error
}

// refOf returns NAME@NAMESPACE, which identifies a job across installations, for a job's ID.
func refOf(id, namespace string) string { return qualified.Join(qualified.Name(id), namespace) }

// Missing says whether a job that does not exist may be created empty. job is NAME@NAMESPACE.
func (s *Service) Missing(ctx context.Context, job string) (backup.Missing, error) {
	own, err := s.history.load(ctx)
	if known := own.Fates[job]; err != nil || known != "" || s.Storage == "" {
		return backup.Missing{StartsEmpty: known == startsEmpty}, err
	}
	unlisted := s.refreshListing(ctx, "")
	if own, err = s.history.load(ctx); err != nil {
		return backup.Missing{}, err
	}
	if own.Others.Storage != s.Storage {
		return backup.Missing{}, status.Error(status.Unavailable, "backups-unlisted", "cannot list the backups", fmt.Sprintf(
			"%v\njob %s may have state in one of them; repair the backup storage, or run weir backups start-empty %[2]s", unlisted, job))
	}
	return own.Others.find(job), nil
}

func (l *listing) find(job string) backup.Missing {
	if found, ok := l.Jobs[job]; ok || l.Damaged == "" {
		return found
	}
	return backup.Missing{Backup: l.Damaged, Damaged: true}
}

// StartEmpty records that a job, which Missing holds back, starts without its earlier state.
func (s *Service) StartEmpty(ctx context.Context, job string) (backup.Missing, error) {
	refuse := func(why string) (backup.Missing, error) {
		return backup.Missing{}, status.Error(status.Conflict, "job-not-lost", "the job does not wait for a backup", why+"; nothing was changed")
	}
	name, namespace := qualified.Split(job)
	if namespace == "" {
		return refuse(fmt.Sprintf("%q has no namespace; use NAME@NAMESPACE", job))
	}
	if err := s.Jobs.CheckReady(); err != nil {
		return backup.Missing{}, err
	}
	if s.Jobs.InNamespace(namespace, name) != nil {
		return refuse(fmt.Sprintf("job %s exists", job))
	}
	found, err := s.Missing(ctx, job)
	switch {
	case status.Is(err, "backups-unlisted"):
	case err != nil || found.StartsEmpty:
		return found, err
	case found.Backup == "":
		return refuse(fmt.Sprintf("no backup of another installation has job %s, or this installation has had it", job))
	}
	found.StartsEmpty = true
	return found, s.recordFate(ctx, job, startsEmpty)
}

// Deleting must precede the deletion of a job, so that it does not count as lost afterwards. The
// copy of a rehearsal does not count.
func (s *Service) Deleting(ctx context.Context, h *master.Handle) error {
	if s.Storage == "" || h.Unconfirmed() {
		return nil
	}
	job := refOf(h.Name, h.Spec().Namespace)
	own, err := s.history.load(ctx)
	if err != nil || own.Fates[job] == "" && own.Others.find(job).Backup == "" {
		return err
	}
	return s.recordFate(ctx, job, had)
}

func (s *Service) recordFate(ctx context.Context, job string, f fate) error {
	if own, err := s.history.load(ctx); err != nil || own.Fates[job] == f {
		return err
	}
	if err := s.Leader.Check(ctx); err != nil {
		return err
	}
	_, err := s.history.update(ctx, func(own *summary) {
		if own.Fates == nil {
			own.Fates = map[string]fate{}
		}
		own.Fates[job] = f
	})
	return err
}

// refreshListing lists the backups, unless that was tried recently, and stores any news. deleted is
// the name of a backup to forget, or empty.
func (s *Service) refreshListing(ctx context.Context, deleted string) error {
	l := &s.lister
	if err := l.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.turn.Release(1)
	if time.Since(l.at) < listingAge && deleted == "" {
		return l.err
	}
	own, err := s.history.load(ctx)
	if err != nil {
		return err
	}
	limit, next := firstListingLimit, listing{Storage: s.Storage, Jobs: map[string]backup.Missing{}}
	if own.Others.Storage == s.Storage {
		limit, next.Damaged = listingLimit, own.Others.Damaged
		maps.Copy(next.Jobs, own.Others.Jobs)
	}
	maps.DeleteFunc(next.Jobs, func(_ string, m backup.Missing) bool { return m.Backup == deleted })
	if next.Damaged == deleted {
		next.Damaged = ""
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err = at(limited, s, "", reads, func(storage checkpoint.Storage) (bool, error) { return true, s.addBackups(limited, storage, &next) })
	if old := &own.Others; err == nil && (old.Storage != next.Storage || old.Damaged != next.Damaged || !maps.Equal(old.Jobs, next.Jobs)) {
		s.Log.Info("listed the backups of other installations; any job that they lack is created empty", "storage", s.Storage, "jobs", len(next.Jobs))
		_, err = s.history.update(ctx, func(own *summary) { own.Others = next })
	}
	if ctx.Err() == nil {
		l.at, l.err = time.Now(), err
	}
	return err
}

// addBackups gives each job of another installation its newest backup, or else the newest that failed
// to save it.
func (s *Service) addBackups(ctx context.Context, storage checkpoint.Storage, to *listing) error {
	if filepath.IsAbs(s.Storage) { // the first backup creates the directory, but its volume must be there
		if _, err := os.Stat(filepath.Dir(s.Storage)); err != nil {
			return fmt.Errorf("the parent directory of %s: %w", s.Storage, err)
		}
	}
	all, err := s.list(ctx, storage)
	if err != nil {
		return err
	}
	own, err := s.history.load(ctx)
	captured := map[string]time.Time{} // a later backup can have the older state, if it was restored
	for _, b := range all {
		if b.Name == to.Damaged {
			to.Damaged = ""
		}
		for _, j := range slices.Concat(b.Jobs, b.Failed) {
			job, failed := refOf(j.Name, j.Namespace), j.Error != ""
			if old, listed := to.Jobs[job]; b.Foreign && (!listed || old.Failed || !failed && !j.Time.Before(captured[job])) {
				to.Jobs[job], captured[job] = backup.Missing{Backup: b.Name, Failed: failed}, j.Time
			}
		}
	}
	for _, b := range all {
		outdated := slices.ContainsFunc(b.Jobs, func(j backup.SavedJob) bool { return to.Jobs[refOf(j.Name, j.Namespace)].Backup != b.Name })
		for _, j := range b.Jobs {
			if job := refOf(j.Name, j.Namespace); to.Jobs[job].Backup == b.Name {
				to.Jobs[job] = backup.Missing{Backup: b.Name, Outdated: outdated}
			}
		}
		if b.State != backup.Damaged {
			continue
		}
		var begun index // stays empty if it is unreadable too
		_ = readSealed(ctx, folder{storage, b.Name}, begunFile, &begun)
		supersedes := func(later backup.Backup) bool {
			return later.Installation == begun.Installation && later.Time.After(begun.Time) && later.State != backup.Unfinished
		}
		if begun.Installation == "" || begun.Installation != own.Installation && !slices.ContainsFunc(all, supersedes) {
			to.Damaged = b.Name
		}
	}
	return err
}

// newerCopies returns a warning for each job of a restore that another backup has with later state.
func (r *restorer) newerCopies(ctx context.Context) (warnings []string) {
	all, err := r.list(ctx, r.from.storage)
	if err != nil {
		return []string{fmt.Sprintf("cannot check for newer backups of these jobs: %v", err)}
	}
	newest, in := map[string]time.Time{}, map[string]string{} // by UID
	for _, b := range all {
		for _, j := range b.Jobs {
			if j.Time.After(newest[j.UID]) {
				newest[j.UID], in[j.UID] = j.Time, b.Name
			}
		}
	}
	for _, j := range r.jobs {
		if newest[j.UID].After(j.Time) {
			warnings = append(warnings, fmt.Sprintf("backup %s has newer state of job %s; to use that, delete the restored job before you resume it, and run weir backups restore %[1]s --job %[2]s",
				in[j.UID], refOf(j.Name, j.Namespace)))
		}
	}
	return warnings
}
