package registry

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Unconfirmed marks a job that was restored from a backup. It has the UID of an original that may
// still be running, so it must not start, release a reservation or delete state in Redis.
type Unconfirmed struct {
	Backup  string            `json:"backup"`
	Time    time.Time         `json:"time"`    // when the state was captured
	Desired lifecycle.Desired `json:"desired"` // at that time
}

// Resumption keeps the choices of a confirmation until the job runs, for a version that is deployed first.
type Resumption struct {
	Time      time.Time                  `json:"time"`    // when the state was captured
	Version   int                        `json:"version"` // before the confirmation amended it
	HoldCalls bool                       `json:"holdCalls,omitempty"`
	Starts    map[string]functions.Start `json:"starts,omitempty"` // by ingress
}

// Savepoint returns the description of a new savepoint of the job.
func (r *Record) Savepoint(name string) *checkpoint.Savepoint {
	return &checkpoint.Savepoint{
		Name: name, Namespaced: true, Job: r.Name, UID: r.UID, Version: r.Current, Time: time.Now(), Versions: r.Lineage(), Dictionary: *r.Dictionary(),
		Periods: append(r.Inherited(), checkpoint.Period{From: r.CreatedAt, To: time.Now()}),
		Offsets: r.Version(r.Current).Offsets.ForSavepoint(),
	}
}

// ForBackup returns the record without what refers to other checkpoints than the last one.
func (r Record) ForBackup() *Record {
	r.Points, r.PointsThrough, r.Restoring, r.Returns, r.Rewrites = nil, 0, nil, nil, nil
	r.Sleep, r.Refused, r.Diverting = nil, nil, nil
	r.Format, r.Features = r.format()
	return &r
}

// FromBackup returns the unsaved first record of the job in the installation that restores it.
func (r Record) FromBackup(backup string, captured time.Time) *Record {
	if r.Unconfirmed == nil {
		r.Unconfirmed = &Unconfirmed{Backup: backup, Time: captured, Desired: r.Desired}
	}
	if r.Desired == lifecycle.WantRunning {
		r.Desired = lifecycle.WantSuspended
	}
	r.Releases, r.fresh = nil, true
	return &r
}

// Amend replaces the settings of a stopped job. Like the autoscaler's copies, the new version is not
// a step of a rollback.
func (r *Record) Amend(job *functions.Job) {
	next, before := *r.Version(r.Current), *r
	next.ScaledFrom, next.Dictionary = next.Deployed(), *r.Dictionary()
	next.Number, next.CreatedAt, next.Job = r.Latest()+1, time.Now(), *job
	next.DeployedBy, next.RolledBackBy = "", ""
	r.Activate(&next)
	r.Desired, r.Exhausted, r.Resumption, r.Owner = before.Desired, before.Exhausted, before.Resumption, before.Owner
}

// Confirm records that the original of a restored job is gone. If awaitOwner is set, the job counts as
// stopped by its owner, which starts it if it still wants to.
func (r *Record) Confirm(awaitOwner bool) {
	if awaitOwner {
		r.Owner.Stop, r.Owner.Restored = "done", r.Unconfirmed.Backup
	}
	r.Unconfirmed = nil
}
