package facts

import (
	"cmp"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/loading"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Backup returns the manifest without files that a backup stores beside its savepoint.
func Backup(m *checkpoint.Manifest) *checkpoint.Manifest {
	kept := *m
	apply(backup, &kept, change{})
	kept.Bases, kept.Deltas, kept.Snapshots, kept.Segments, kept.Lanes, kept.Inline = nil, nil, nil, nil, nil, nil
	kept.Format = 1 // Log.Append sets it again
	return &kept
}

// FromBackup joins the result of Backup with the files of its savepoint, and starts the replay of job's
// sources. As after any restore, a service may have seen the job's next calls before.
func FromBackup(kept *checkpoint.Manifest, s *checkpoint.Savepoint, job *functions.Job) *checkpoint.Manifest {
	m, saved := *kept, s.Manifest()
	m.Bases, m.Snapshots, m.Segments, m.Erasures, m.SavedLanes = saved.Bases, saved.Snapshots, saved.Segments, saved.Erasures, saved.SavedLanes
	m.Unfinished, m.RunTimes = saved.Unfinished, saved.RunTimes
	m.Time, m.Claim, m.Loads = time.Now(), 0, loading.AfterBackup(job, kept)
	timeRestore(&change{m: &m})
	return &m
}

// AwaitsReplay reports whether m is from FromBackup. Release 0.6.0 restored jobs without a replay.
func AwaitsReplay(m *checkpoint.Manifest) bool {
	_, pending := loading.CatchingUp(m.Loads)
	return pending
}

// ExtendBackup adds the sources of another version of the job to the replay that FromBackup has
// started. It reports whether there were any.
func ExtendBackup(m *checkpoint.Manifest, job *functions.Job, captured time.Time) (added bool) {
	point := *m
	point.Time = captured
	for _, load := range loading.AfterBackup(job, &point) {
		if m.Loads.Of(load.Ingress).Ingress == "" {
			m.Loads, added = append(slices.Clip(m.Loads), load), true
		}
	}
	return added
}

// ResumeBackup prepares the first run of a job from a backup whose state was captured at a time. If
// holdsCalls is set, it opens a report, and otherwise ends the holding of any earlier restore.
func ResumeBackup(m *checkpoint.Manifest, job *functions.Job, captured time.Time, holdsCalls bool) {
	if !AwaitsReplay(m) {
		point := *m
		point.Time = captured
		m.Loads = loading.AfterBackup(job, &point)
	}
	r := &m.Report
	if !holdsCalls && !CallsJobs(job) {
		r.HoldsCalls, r.HoldsFor = false, 0
		return
	}
	holdsFor := max(m.Time.Sub(captured).Milliseconds(), 1)
	if r.Backup != captured.UnixMilli() { // the original may itself have been repeating the work after a backup
		holdsFor += max(r.HoldsFor, 0)
	}
	holdsFor = max(holdsFor, r.HoldsFor) // a confirmation can be repeated
	if holdsCalls {
		OpenReport(m, 0, 0, true)
		r.Stuck = slices.ContainsFunc(job.Ingresses, func(in functions.Ingress) bool { return !loading.HasEnd(&in) })
	}
	if holdsCalls && m.Secret == nil { // without one, messages do not pass on their era
		m.Secret = newSecret()
	}
	r.HoldsCalls, r.Backup, r.Resumed, r.HoldsFor = holdsCalls, captured.UnixMilli(), m.Time.UnixMilli(), holdsFor
}

// HoldRepeats holds the calls of a job that keeps its state, but whose ingresses may read records again.
// Nothing records the calls that those have caused, so it continues like a backup of this moment.
func HoldRepeats(m *checkpoint.Manifest, job *functions.Job, ingresses []string) {
	if len(job.Services) == 0 || len(ingresses) == 0 {
		return
	}
	// An unfinished replay continues. Its records may lack the era, so they stay held too.
	repeating := *job
	repeating.Ingresses = slices.DeleteFunc(slices.Clone(job.Ingresses), func(in functions.Ingress) bool {
		return !slices.Contains(ingresses, in.ID) && loading.ReplayStage(m.Loads, in.ID) == checkpoint.LoadDone
	})
	stuck := m.Report.Stuck && m.Report.Open()
	m.Loads = loading.AfterBackup(&repeating, m)
	timeRestore(&change{m: m})
	ResumeBackup(m, &repeating, m.Time, true)
	m.Report.Stuck, m.Report.Backup, m.Report.Rereads = stuck, 0, true
}

// CallsJobs reports whether a service of a job is another job. After a backup, it tells that job which
// calls are not new input, even if it holds none itself.
func CallsJobs(job *functions.Job) bool {
	return slices.ContainsFunc(job.Services, func(s functions.Service) bool { return s.Job != "" })
}

// countHolding takes the time of an epoch from Report.HoldsFor, if timers could fire in it.
func countHolding(c *change) {
	_, catchingUp := loading.CatchingUp(c.before.Loads)
	if c.before.Epoch && !catchingUp && !loading.ReplaysBackup(c.before.Loads) {
		passHolding(c.m, c.m.Time.UnixMilli()-c.before.RanAt)
	}
}

func passHolding(m *checkpoint.Manifest, millis int64) {
	if r := &m.Report; r.HoldsFor != 0 {
		r.HoldsFor = cmp.Or(r.HoldsFor-max(millis, 0), -1)
	}
}
