package registry

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/deployplan"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/api"
	"github.com/weir-run/weir/runtime/jobmanager/internal/crashloop"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Record is the durable metadata of a job: everything except its checkpoints and events. Copies
// share their slices, so methods clone a slice before they change it.
type Record struct {
	Format    int               `json:"format"`
	Sequence  uint64            `json:"sequence"`
	UID       string            `json:"uid"`
	Name      string            `json:"name"`
	Desired   lifecycle.Desired `json:"desired"`
	Current   int               `json:"current"` // version
	Versions  []Version         `json:"versions"`
	CreatedAt time.Time         `json:"createdAt"`
	From      *Origin           `json:"from,omitempty"`    // of a job that was started from a savepoint
	Deleted   bool              `json:"deleted,omitempty"` // a tombstone
	DeletedAt time.Time         `json:"deletedAt,omitzero"`
	Refused   *wire.Refused     `json:"refused,omitempty"`   // the record that suspended the job
	Diverting []wire.Refused    `json:"diverting,omitempty"` // records that the next attempt sends to the dead-letter topic
	Discard   bool              `json:"discard,omitempty"`   // a cancel drops unpublished output
	Discarded []eventlog.Event  `json:"discarded,omitempty"` // output dropped so far
	Exhausted bool              `json:"exhausted,omitempty"` // the job stops because its bounded input has ended
	Sleep     *Sleep            `json:"sleep,omitempty"`
	Releases  []Release         `json:"releases,omitempty"`
	// Outgrown is the error of a job that failed for memory. Only a user starts it again.
	Outgrown string `json:"outgrown,omitempty"`
	// Deaths and ShutDown only affect the delay of restarts, so older releases may drop them.
	Deaths   crashloop.History `json:"deaths,omitempty"`
	ShutDown uint64            `json:"shutDown,omitempty"` // attempt without a final checkpoint at a graceful shutdown
	// Trail lists the deployments that led to the current one, which is last. A rollback removes the
	// entries after its target. It lacks the changes made by releases that did not record it.
	Trail    []int    `json:"trail,omitempty"`
	Features []string `json:"features,omitempty"` // that a reader must support; see wire.SupportedFeatures
	// Dismissed is the checkpoint up to which a user has dismissed the warnings of tasks.
	Dismissed uint64 `json:"dismissed,omitempty"`
	// Namespaced is false if a release with cluster-wide names created or rewrote the record.
	Namespaced bool `json:"namespaced,omitempty"`

	Points []Point `json:"points,omitempty"` // oldest first
	// PointsThrough is the last entry of Manifest.Replaced that has been handled.
	PointsThrough uint64    `json:"pointsThrough,omitempty"`
	Restoring     *Restore  `json:"restoring,omitempty"`
	Returns       []Return  `json:"returns,omitempty"`  // oldest first
	Rewrites      []Rewrite `json:"rewrites,omitempty"` // oldest first

	Receipts []Receipt `json:"receipts,omitempty"` // oldest first
	// Owner is dropped by releases that lack it. The owner then has to adopt the job again.
	Owner api.Owner `json:"owner,omitzero"`
	// Stops counts the requests to pause, stop or cancel. It is only compared, so older releases may drop it.
	Stops int `json:"stops,omitempty"`

	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
	Resumption  *Resumption  `json:"resumption,omitempty"`
	// Redis is set in a tombstone, which outlasts the manifests. Earlier releases omit it.
	Redis *RedisMarks `json:"redis,omitempty"`

	// Writer is random for each Registry, so that two leaders never write identical files.
	Writer string `json:"writer,omitempty"`

	fresh bool // the job's first record, not yet written
}

// Version is a deployed version of a job.
type Version struct {
	wire.Version
	CreatedAt time.Time `json:"createdAt"`
	TakenBack bool      `json:"takenBack,omitempty"` // reverted; never a rollback target
	// ScaledFrom is set if the autoscaler or a restore created this version. It is
	// the user's version that it copies.
	ScaledFrom int `json:"scaledFrom,omitempty"`
	// Continues is set if this version has the code and settings of the one that it replaced, except for
	// the parallelism. It is the Record.Introduced of that one. Earlier releases omit it.
	Continues int `json:"continues,omitempty"`
	// KnowsCompatibility is set if a release with the compatibility setting deployed this version.
	KnowsCompatibility bool `json:"knowsCompatibility,omitempty"`
	// Plan is that of the last switch to this version. It is only for display, so older releases may drop it.
	Plan *deployplan.Plan `json:"plan,omitempty"`
	api.Provenance
}

// Deployed returns the number under which a user deployed this version's code and settings.
func (v *Version) Deployed() int { return cmp.Or(v.ScaledFrom, v.Number) }

// Origin describes the savepoint that a job was started from.
type Origin struct {
	Savepoint string          `json:"savepoint"`
	Versions  []functions.Job `json:"versions"`         // whose states may be in it
	Shadow    *Shadow         `json:"shadow,omitempty"` // set in the candidate fork of a shadow

	Periods []checkpoint.Period `json:"periods,omitzero"`  // see Inherited
	Offsets offsets.Carry       `json:"offsets,omitempty"` // see checkpoint.Savepoint
	// Regrouped is set if the number of key groups has changed, which an older JobManager would miss.
	Regrouped bool `json:"regrouped,omitempty"`
}

// Inherited returns a copy of the periods in which the jobs that this one continues had its name.
func (r *Record) Inherited() []checkpoint.Period {
	if r.From == nil {
		return nil
	}
	return slices.Clone(r.From.Periods)
}

// NewRecord returns the unsaved first record of a job. above is the result of Registry.Vacate.
func NewRecord(uid string, above uint64, first *Version, from *Origin) *Record {
	return &Record{
		Sequence: above, fresh: true, UID: uid, Name: first.Job.Name, Desired: lifecycle.WantRunning,
		Current: first.Number, Versions: []Version{*first}, CreatedAt: time.Now(), From: from, Namespaced: true,
	}
}

const (
	recordFormat = 3          // the newest
	recordWord   = "weir-job" // of checkpoint.SealText
)

// format returns the oldest format whose readers run the job correctly, and the features that they
// need. Format 3 names these, so a further feature needs no new format.
func (r *Record) format() (format int, features []string) {
	format = 1
	for i := range r.Versions {
		if v := &r.Versions[i]; !r.Deleted && !v.TakenBack {
			if features = append(features, v.Features()...); v.NeedsLevelOne() {
				format = 2
			}
		}
	}
	if r.From != nil && r.From.Regrouped && !r.Deleted {
		features = append(features, wire.FeatureRegrouped)
	}
	if r.Restoring != nil && !r.Deleted {
		features = append(features, wire.FeatureRestore)
	}
	if r.Restoring != nil && r.Restoring.Moved != nil && !r.Deleted {
		features = append(features, wire.FeatureMove)
	}
	if r.Unconfirmed != nil { // also in a tombstone
		features = append(features, wire.FeatureBackups)
	}
	if len(features) > 0 {
		format = 3
	}
	slices.Sort(features)
	return format, slices.Compact(features)
}

// Encode returns one line of JSON and a trailer with the format, length and CRC32C.
func (r *Record) Encode() ([]byte, error) {
	format, _ := r.format()
	return smallfile.Encode(recordWord, format, r)
}

// Decode reverses Encode. It returns checkpoint.ErrNewer for a later format, and
// checkpoint.ErrDamaged for other invalid input.
func Decode(b []byte) (*Record, error) {
	r := &Record{}
	if err := smallfile.Decode(recordWord, recordFormat, b, r); err != nil {
		return nil, err
	}
	for _, name := range r.Features {
		if !slices.Contains(wire.SupportedFeatures(), name) {
			return nil, fmt.Errorf("%w: job %s uses the feature %q", checkpoint.ErrNewer, r.Name, name)
		}
	}
	return r, nil
}

// Version returns the version with a number, or nil if it is not retained.
func (r *Record) Version(number int) *Version {
	for i := range r.Versions {
		if r.Versions[i].Number == number {
			return &r.Versions[i]
		}
	}
	return nil
}

// Dictionary returns the newest assignment of IDs to functions and states.
func (r *Record) Dictionary() *functions.Dictionary { return &r.Versions[len(r.Versions)-1].Dictionary }

// Latest returns the highest version number used so far.
func (r *Record) Latest() int {
	number := 0
	for i := range r.Versions {
		number = max(number, r.Versions[i].Number)
	}
	return number
}

// add appends a version. To make room it evicts reverted and autoscaled versions first, then
// those that were rolled back, and then the oldest. It never evicts the current one, which runs
// again if the new one cannot.
func (r *Record) add(next *Version) {
	versions := slices.Clone(r.Versions)
	for len(versions) >= keptVersions {
		at := slices.IndexFunc(versions, func(v Version) bool { return (v.TakenBack || v.ScaledFrom != 0) && v.Number != r.Current })
		if at < 0 {
			at = slices.IndexFunc(versions, r.rolledBack)
		}
		if at < 0 {
			at = slices.IndexFunc(versions, func(v Version) bool { return v.Number != r.Current })
		}
		versions = slices.Delete(versions, at, at+1)
	}
	r.Versions = append(versions, *next)
}

// Activate makes a new version, or the target of a rollback, the current one.
func (r *Record) Activate(next *Version) {
	if r.Version(next.Number) == nil {
		r.add(next)
	} else {
		r.Versions = slices.Clone(r.Versions)
		r.Version(next.Number).Dictionary, r.Versions[len(r.Versions)-1].Dictionary = next.Dictionary, next.Dictionary
		r.Version(next.Number).Offsets, r.Version(next.Number).Plan = next.Offsets, next.Plan
		r.Version(next.Number).Withdraws = next.Withdraws
	}
	r.Trail = slices.DeleteFunc(leadTo(r.trail(), next), func(n int) bool { return r.Deployment(n) == nil })
	r.Current, r.Desired, r.Refused, r.Discard = next.Number, lifecycle.WantRunning, nil, false
	r.Exhausted, r.Sleep, r.Outgrown = false, nil, ""
	r.Resumption, r.Owner.Restored = nil, ""
}

// Revert undoes the activation of a version that could not run; before is the earlier record. The
// state names that the version introduced are freed, but no version number or state ID is reused.
func (r *Record) Revert(before *Record) {
	failed := *r.Version(r.Current)
	names := failed.Dictionary.Without(&before.Version(before.Current).Dictionary)
	// Restore the versions that activate evicted, unless they had been reverted themselves.
	r.Versions = slices.DeleteFunc(slices.Clone(before.Versions), func(v Version) bool {
		return v.TakenBack && r.Version(v.Number) == nil
	})
	if r.Version(failed.Number) == nil { // otherwise it was a rollback, which may be tried again
		failed.TakenBack = true
		r.Versions = append(r.Versions, failed)
	}
	r.Versions[len(r.Versions)-1].Dictionary = names
	r.Trail, r.Outgrown, r.Owner, r.Resumption = before.Trail, before.Outgrown, before.Owner, before.Resumption
	r.Current, r.Desired, r.Discard, r.Exhausted = before.Current, before.Desired, before.Discard, before.Exhausted
}

// Repair returns an error if the current version is missing, and substitutes the latest so that the
// job can still be inspected and deployed. An operator decides whether that version should run.
func (r *Record) Repair() error {
	lacks := r.Current
	if r.Version(lacks) != nil {
		return nil
	}
	r.Current = r.Latest()
	return fmt.Errorf("record %d of job %s is %w: its current version %d is missing; deploy it again, or run version %d with weir restart %s",
		r.Sequence, r.Name, checkpoint.ErrDamaged, lacks, r.Current, r.Name)
}

// Reinstate makes the current version runnable if it had been reverted, which can happen after
// Repair. The states that only this version declares get new IDs.
func (r *Record) Reinstate() {
	if !r.Version(r.Current).TakenBack {
		return
	}
	r.Versions = slices.Clone(r.Versions)
	v, last := r.Version(r.Current), &r.Versions[len(r.Versions)-1]
	last.Dictionary = last.Dictionary.Extend(&v.Job)
	v.TakenBack, v.Dictionary = false, last.Dictionary
}

// Lineage returns the versions whose state may be in the job's checkpoints, the current one last.
func (r *Record) Lineage() (versions []functions.Job) {
	if r.From != nil {
		versions = append(versions, r.From.Versions...)
	}
	for i := range r.Versions {
		if r.Versions[i].Number != r.Current {
			versions = append(versions, r.Versions[i].Job)
		}
	}
	versions = append(versions, r.Version(r.Current).Job)
	return versions[max(0, len(versions)-keptVersions):]
}

// StateTypes returns the type of every state. Older releases did not store types in the dictionary,
// so they are also collected from the retained versions and the origin savepoint.
func (r *Record) StateTypes() map[functions.StateKey]string {
	types := map[functions.StateKey]string{}
	add := func(job *functions.Job) {
		for i := range job.Modules {
			for _, f := range job.Modules[i].Description.Functions {
				for _, s := range f.States {
					types[functions.StateKey{Function: s.Owner(f.Type), State: s.Name}] = s.Type
				}
			}
		}
	}
	if r.From != nil {
		for i := range r.From.Versions {
			add(&r.From.Versions[i])
		}
	}
	for i := range r.Versions {
		add(&r.Versions[i].Job)
	}
	latest := &r.Versions[len(r.Versions)-1].Dictionary
	for i, kind := range latest.Types {
		if kind != "" {
			types[latest.States[i]] = kind
		}
	}
	return types
}
