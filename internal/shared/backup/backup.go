// Package backup defines the settings, requests and results of backups, which the JobManager, the
// control API and the CLI share.
package backup

import (
	"context"
	"time"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// Config holds a JobManager's backup settings.
type Config struct {
	// Storage is the default location. It may be empty.
	Storage string
	// Open opens a location. If write is false, it must create nothing there.
	Open func(ctx context.Context, location string, write bool) (_ checkpoint.Storage, close func() error, _ error)
	// Interval is the time between scheduled backups, or 0 for none.
	Interval time.Duration
	// Keep is the number of scheduled backups to keep.
	Keep int
}

// Service manages backups. An empty location means Config.Storage.
type Service interface {
	Create(ctx context.Context, location, name string) (Backup, error)
	List(ctx context.Context, location string) ([]Backup, error)
	Describe(ctx context.Context, location, name string) (Backup, error)
	Verify(ctx context.Context, location, name string) (Backup, error)
	Delete(ctx context.Context, location, name string) error
	Expire(ctx context.Context, location string, keep int) ([]Backup, error)
	Restore(ctx context.Context, location, name string, s Selection) (RestorePlan, error)
	Confirm(ctx context.Context, job string, c Confirmation) (JobPlan, error)
	Missing(ctx context.Context, job string) (Missing, error)
	StartEmpty(ctx context.Context, job string) (Missing, error)
}

// ResourceOwner starts the name of an owner that is a Kubernetes resource.
const ResourceOwner = "weirjob:"

// Missing says whether a job that this installation has never had existed in another one.
type Missing struct {
	Backup      string `json:"backup,omitempty" doc:"The other installation's newest backup of the job. Absent if the job is new, or this installation has had it."`
	Failed      bool   `json:"failed,omitempty" doc:"True if that backup could not save the job, and no other has it."`
	Outdated    bool   `json:"outdated,omitempty" doc:"True if other jobs in that backup have a newer one, so this job should be restored alone."`
	Damaged     bool   `json:"damaged,omitempty" doc:"True if that backup cannot be read, so it may or may not have the job."`
	StartsEmpty bool   `json:"startsEmpty,omitempty" doc:"True if an operator has chosen to start the job without its earlier state."`
}

// The states of a backup.
const (
	Complete   = "complete"
	Partial    = "partial"    // it lacks some jobs, and restores the others
	Unfinished = "unfinished" // it has no index, and does not count
	Damaged    = "damaged"
)

// Backup describes a backup.
type Backup struct {
	Name         string    `json:"name"`
	State        string    `json:"state" enum:"complete,partial,unfinished,damaged" doc:"A partial backup lacks the jobs under failed. An unfinished one is in progress or was interrupted."`
	Error        string    `json:"error,omitempty" doc:"Why the backup is damaged."`
	Time         time.Time `json:"time,omitzero" doc:"When the backup started."`
	Installation string    `json:"installation,omitempty" doc:"Random ID of the installation that wrote the backup."`
	Foreign      bool      `json:"foreign,omitempty" doc:"True if another installation wrote the backup. This one never expires it."`
	Scheduled    bool      `json:"scheduled,omitempty"`
	Bytes        int64     `json:"bytes"`

	Jobs   []SavedJob `json:"jobs,omitempty"`
	Failed []SavedJob `json:"failed,omitempty" doc:"Jobs that could not be saved."`
}

// SavedJob is a job in a backup.
type SavedJob struct {
	Name      string `json:"name" doc:"Cluster-wide ID of the job."`
	Namespace string `json:"namespace"`
	UID       string `json:"uid"`
	Error     string `json:"error,omitempty" doc:"Why the job could not be saved."`

	Version    int       `json:"version,omitempty"`
	Checkpoint uint64    `json:"checkpoint,omitempty"`
	Time       time.Time `json:"time,omitzero" doc:"When the job's state was captured."`
	Modules    []string  `json:"modules,omitempty" doc:"Digests of the job's modules in the backup."`
	Needs      []string  `json:"needs,omitempty" doc:"Secrets and files that the job needs, and that the backup lacks."`
	RandomKeys bool      `json:"randomKeys,omitempty" doc:"True if the job calls services with neither compatibility 0.6.0 nor keepInput, so that a restore repeats calls with new idempotency keys."`
}

// Selection says what to restore. The zero value selects everything.
type Selection struct {
	Job       string `json:"job,omitempty" maxLength:"255" doc:"Restore only this job, with the policy and quota of its namespace."`
	Namespace string `json:"namespace,omitempty" maxLength:"255" doc:"Restore only this namespace."`
	DryRun    bool   `json:"dryRun,omitempty" doc:"Return the plan, and change nothing."`
}

// RestorePlan describes a restore, or its dry run.
type RestorePlan struct {
	Backup string     `json:"backup"`
	DryRun bool       `json:"dryRun"`
	Jobs   []JobPlan  `json:"jobs"`
	Exist  []string   `json:"exist,omitempty" doc:"Jobs that this installation has already. They are not changed."`
	Failed []SavedJob `json:"failed,omitempty" doc:"Selected jobs that the backup lacks."`

	Tokens       int `json:"tokens"`
	Policies     int `json:"policies"`
	Quotas       int `json:"quotas"`
	AuditEntries int `json:"auditEntries"`

	Warnings []string `json:"warnings,omitempty"`
}

// JobPlan says what a restored job does after its restore is confirmed.
type JobPlan struct {
	Name      string    `json:"name"`
	Namespace string    `json:"namespace"`
	Time      time.Time `json:"time" doc:"When the job's state was captured. Requests that were answered later are lost."`
	Runs      bool      `json:"runs" doc:"True if the job was meant to run at that time. A confirmation starts only such a job."`
	Needs     []string  `json:"needs,omitempty" doc:"Secrets and files that the job needs."`
	StartedBy string    `json:"startedBy,omitempty" doc:"The Kubernetes resource that owns the job. If present, a confirmation leaves it to that resource to start the job."`

	Rereads      []string `json:"rereads,omitempty" doc:"Ingresses that continue from the backup's positions."`
	Schedules    []string `json:"schedules,omitempty" doc:"Schedules whose runs since the backup count as missed, and may run again."`
	NewSnapshots []string `json:"newSnapshots,omitempty" doc:"Ingresses that cannot rewind, and read all of their source again."`
	LostInput    []string `json:"lostInput,omitempty" doc:"Positions that the sources no longer have. A confirmation needs startFrom."`
	Unchecked    []string `json:"unchecked,omitempty" doc:"Ingresses whose source could not be asked, and why."`
	Egresses     []string `json:"egresses,omitempty" doc:"Egresses that get the output of repeated work again."`
	Services     []string `json:"services,omitempty" doc:"Services that repeated work calls again."`
	HoldsCalls   bool     `json:"holdsCalls,omitempty" doc:"True if the calls that new input has not caused wait for a decision."`
	DerivesKeys  bool     `json:"derivesKeys,omitempty" doc:"True if an identical repeated call has its earlier idempotency key. Otherwise only pending calls and the steps of saved workflow runs do."`
}

// Starts reports whether a confirmation starts the job.
func (p *JobPlan) Starts() bool { return p.Runs && p.StartedBy == "" }

// Confirmation lets a restored job touch the outside.
type Confirmation struct {
	OriginalGone  bool   `json:"originalGone,omitempty" doc:"Confirms that no other copy of the job runs, or will run again."`
	NewSnapshot   bool   `json:"newSnapshot,omitempty" doc:"Accepts that ingresses which cannot rewind read all of their source again, and miss the rows that were deleted since the backup."`
	AcceptRepeats bool   `json:"acceptRepeats,omitempty" doc:"Holds no service call, so one can take effect twice. A job that does not derive its idempotency keys needs this or holdCalls."`
	HoldCalls     bool   `json:"holdCalls,omitempty" doc:"Holds the calls that new input has not caused. That is the default with compatibility 0.7.0."`
	StartFrom     string `json:"startFrom,omitempty" maxLength:"64" doc:"Where to read the partitions whose positions are lost: earliest, latest or a time in RFC 3339."`
	DryRun        bool   `json:"dryRun,omitempty" doc:"Return the plan, and change nothing."`
}
