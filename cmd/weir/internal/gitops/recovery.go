package gitops

import (
	"context"
	"net/url"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/internal/shared/backup"
)

// awaitRecovery returns why a job that does not exist must not be created, or the zero value.
// Only Weir's storage can record the choice to start empty. In the resource, it would also apply to
// the next lost cluster.
func (j *jobPass) awaitRecovery(ctx context.Context) (outcome, error) {
	if j.exists() {
		return outcome{}, j.adoptRestored(ctx)
	}
	var m backup.Missing
	api := j.client(j.api.principal.Name, access.Admin, access.AllNamespaces)
	if err := api.get(ctx, "/v1/backups:missing?job="+url.QueryEscape(j.ref), &m); err != nil {
		return outcome{}, err
	}
	empty := "to start without state, run weir backups start-empty " + j.ref
	switch {
	case m.StartsEmpty, m.Backup == "" && j.next.JobUID == "":
		return outcome{}, nil
	case m.Damaged:
		return jobMissing.because("job %s may be in backup %s, which cannot be read; see weir backups describe %[2]s, and repair or delete that backup; %s", j.ref, m.Backup, empty), nil
	case m.Failed:
		return jobMissing.because("job %s ran in another installation, whose backup %s could not save it; restore it from a backup elsewhere; %s", j.ref, m.Backup, empty), nil
	case m.Backup != "":
		if m.Outdated {
			m.Backup += " --job " + j.ref
		}
		return jobMissing.because("job %s has state in a backup of another installation; to restore it, run weir backups restore %s; %s", j.ref, m.Backup, empty), nil
	}
	return jobMissing.because("job %s no longer exists; restore it from a backup, or delete this resource and apply it again to start without state", j.ref), nil
}

// adoptRestored records the adoption of a restored job before its confirmation, which would otherwise
// start it as in the backup.
func (j *jobPass) adoptRestored(ctx context.Context) error {
	if j.view.UnconfirmedBackup == "" || !j.object.Spec.Adopt || j.owned() || j.ownerExists() {
		return nil
	}
	if err := j.begin(ctx, "adopting the job"); err != nil {
		return err
	}
	return j.record(ctx, j.owner.Stop)
}

// restoredDiffers reports whether the job waits after a restore, but has an operator's version instead
// of the resource's. Either could be the one that must not run.
func (j *jobPass) restoredDiffers() bool {
	return j.owner.Restored != "" && j.owner.Current != j.owner.Version
}
