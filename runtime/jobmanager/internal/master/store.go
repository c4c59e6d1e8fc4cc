package master

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/eventlog"
	"github.com/weir-run/weir/runtime/jobmanager/internal/lifecycle"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/quotas"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// jobStore is a master's copy of the job's record and manifest log, and fences their writes.
//
// A term is one writer's uninterrupted use of the log. It starts when the log is read and ends with
// the first write whose outcome is unknown. Before its first manifest, a term claims the job by
// writing the record again, which only one of two competing JobManagers can do. The log alone would
// not fence: a replaced leader could read it again, take the next number, and run a job that its
// successor has canceled.
type jobStore struct {
	env    *Factory
	handle *Handle

	record        *registry.Record
	loadError     error  // the record needed repair, so the job must not start by itself
	claimed       bool   // this term wrote the newest record
	claimedWith   uint64 // sequence of the record that made the claim
	recordInDoubt bool   // a failed write may have created a newer record
	deleteInDoubt bool   // that record would be a tombstone
	sleeping      bool   // the job has no tasks until it wakes

	manifests *checkpoint.Log
	manifest  *checkpoint.Manifest // the latest; nil until the log is read in a new term
	term      uint64
	claimedBy uint64 // record sequence at the term's first manifest; 0 before that
	outdated  bool   // the log must be read again after the tasks have halted
	attempt   wire.Attempt
	pinned    map[*checkpoint.Manifest]bool // manifests whose files are being read

	sent          bool           // the halted tasks' at-least-once output was all acknowledged
	settled       bool           // the last attempt published all its output, and no other was deployed since
	refusedRecord *wire.Refused  // the output record that suspended the job
	diverting     []wire.Refused // output records that the next attempt sends to the dead-letter topic
}

// errOvertaken means that a replaced leader wrote to the job after it was read. It ends the term, and
// the next term reads the job again.
var errOvertaken = errors.New("the previous leader changed the job after it was loaded: try again")

// These errors of jobStore mean that the job no longer exists.
var (
	errDeleted          = errors.New("an earlier deletion took effect")
	errDeletedElsewhere = errors.New("another JobManager deleted the job")
)

// ifOvertaken returns err if it must end the term, and nil if it only concerns the caller of a command.
func ifOvertaken(err error) error {
	if errors.Is(err, errOvertaken) {
		return err
	}
	return nil
}

func newStore(h *Handle, r *registry.Record) *jobStore {
	s := &jobStore{
		env: h.env, handle: h, record: r, loadError: r.Repair(), refusedRecord: r.Refused, diverting: r.Diverting,
		manifests: checkpoint.OpenLog(h.env.Storage, registry.FilesPrefix(r.UID)),
		pinned:    map[*checkpoint.Manifest]bool{},
	}
	s.publish()
	return s
}

// created counts the first record of a new job as the claim.
func (s *jobStore) created() { s.claimed, s.claimedWith = true, s.record.Sequence }

// version returns the current version.
func (s *jobStore) version() *registry.Version { return s.record.Version(s.record.Current) }

func (s *jobStore) head() manifests.Head {
	return manifests.Head{Manifest: s.manifest, Term: s.term, Attempt: s.attempt}
}

// countQuota updates the job's use of its namespace's quota. A resume or a deployment ends a sleep
// as soon as it is recorded.
func (s *jobStore) countQuota() {
	runs := s.record.Desired == lifecycle.WantRunning && (!s.sleeping || s.record.Sleep == nil)
	s.env.Quotas.Record(s.handle.Name, quotas.UsageOf(&s.version().Job, runs))
}

// publish makes the current version's functions and quota use visible to other goroutines.
func (s *jobStore) publish() {
	s.countQuota()
	s.handle.current.Store(new(s.version().Job))
	s.handle.record.Store(new(*s.record))
	s.env.Jobs.VersionChanged()
}

// writeRecord makes r the job's record.
func (s *jobStore) writeRecord(ctx context.Context, r *registry.Record) error {
	deletes := r.Deleted
	if err := s.env.Registry.Save(ctx, r); err != nil {
		s.claimed, s.recordInDoubt = false, !errors.Is(err, checkpoint.ErrExists)
		return err
	}
	if !s.claimed {
		s.claimedWith = r.Sequence
	}
	*s.record, s.claimed, s.recordInDoubt, s.deleteInDoubt = *r, true, false, false
	if r.Deleted && !deletes {
		return errDeleted
	}
	s.publish()
	return nil
}

// resolveConflict examines a write error. If another JobManager wrote first and this one is still
// the leader, it adopts the other's record and returns errOvertaken.
func (s *jobStore) resolveConflict(ctx context.Context, err error) error {
	if !s.env.Leader.Elected || !errors.Is(err, checkpoint.ErrExists) {
		return err
	}
	if superseded := s.env.Leader.Superseded; superseded != nil {
		replaced, checkErr := superseded(ctx)
		if checkErr != nil {
			return checkErr
		}
		if replaced {
			return fmt.Errorf("this JobManager is no longer the leader: %w", err)
		}
	}
	newest, readErr := s.env.Registry.Newest(ctx, s.handle.Name)
	switch {
	case readErr != nil:
		return readErr
	case newest == nil || newest.Deleted:
		s.claimed = false
		return errDeletedElsewhere
	case newest.UID != s.record.UID:
		return err
	}
	*s.record, s.claimed = *newest, false
	s.publish()
	return fmt.Errorf("%w (%v)", errOvertaken, err)
}

// load starts a term by reading the latest manifest, or by making up the initial one.
func (s *jobStore) load(ctx context.Context) error {
	s.manifest, s.claimedBy = nil, 0
	s.manifests = checkpoint.OpenLog(s.env.Storage, registry.FilesPrefix(s.record.UID))
	latest, err := s.manifests.Latest(ctx)
	if err != nil {
		return err
	}
	s.doubtClaim(latest)
	if latest == nil && s.record.From != nil {
		latest, err = s.firstManifest(ctx)
	}
	if err != nil {
		return err
	}
	if latest == nil {
		latest = &checkpoint.Manifest{UID: s.record.UID, Job: s.record.Name, Version: s.record.Current, KeyGroups: s.version().Job.KeyGroups, Parallelism: s.version().Job.Parallelism}
	}
	s.manifest, s.sent, s.settled, s.term = latest, false, false, s.manifests.Term()+1
	s.attempt = wire.Attempt{Job: s.record.UID, Attempt: latest.Attempt}
	return nil
}

// firstManifest returns the initial manifest of a job that starts from a savepoint.
func (s *jobStore) firstManifest(ctx context.Context) (*checkpoint.Manifest, error) {
	savepoint, err := checkpoint.ReadSavepoint(ctx, s.env.Storage, s.record.From.Savepoint)
	if err == nil && savepoint.State != checkpoint.SavepointComplete {
		err = fmt.Errorf("savepoint %s is %s: %w", savepoint.Name, savepoint.State, checkpoint.ErrNotExist)
	}
	if err != nil {
		return nil, fmt.Errorf("start job %s: %w", s.handle.Name, err)
	}
	m := savepoint.Manifest()
	m.UID, m.Job, m.Version = s.record.UID, s.handle.Name, s.record.Current
	return m, nil
}

// doubtClaim voids a claim that was made before the log was read, if the latest manifest belongs to
// a term with a later claim.
func (s *jobStore) doubtClaim(latest *checkpoint.Manifest) {
	if latest != nil && latest.Claim > s.record.Sequence {
		s.claimed = false
	}
}

// writeManifest appends to the log of a claimed job.
func (s *jobStore) writeManifest(ctx context.Context, next *checkpoint.Manifest) error {
	first := s.claimedBy == 0
	if first {
		s.claimedBy = s.record.Sequence
	}
	next.Term, next.Claim, next.Attempt = s.term, s.claimedBy, s.attempt.Attempt
	if len(next.Warnings) > 0 && !sameProgram(s.record.Version(s.manifest.Version), s.record.Version(next.Version)) {
		next.Warnings = afterDeployment(next.Warnings)
	}
	if len(next.Snapshots) > 0 {
		s.handle.offered.Store(next.Snapshots[0].Number)
	}
	err := s.manifests.Append(ctx, next)
	if err == nil && (first || s.manifest.Final) {
		err = s.confirmClaim(ctx)
	}
	if err != nil {
		return fmt.Errorf("write manifest %d (outcome unknown): %w", next.Number, err)
	}
	s.manifest = next
	s.handle.latest.Store(next)
	s.pruneDiverted()
	return nil
}

// confirmClaim checks that no successor has written a record. A free manifest number does not prove
// that: a successor may have deleted the log, or stopped a job whose manifest was already final.
func (s *jobStore) confirmClaim(ctx context.Context) error {
	newest, err := s.env.Registry.Refresh(ctx, s.handle.Name)
	if err == nil && (newest == nil || newest.UID != s.record.UID || newest.Sequence > s.record.Sequence) {
		err = fmt.Errorf("%w: another JobManager has written a newer record of job %s", checkpoint.ErrExists, s.handle.Name)
	}
	return err
}

// repeated returns the next manifest with the content of the latest, less the output known to be
// published.
func (s *jobStore) repeated() *checkpoint.Manifest {
	if !s.settled {
		return manifests.Repeat(s.manifest, time.Now())
	}
	next := manifests.Settled(s.manifest, time.Now())
	next.Sent = true
	return next
}

// nextAttempt advances the attempt number and returns the manifest that records it.
func (s *jobStore) nextAttempt() *checkpoint.Manifest {
	s.attempt = wire.Attempt{Job: s.record.UID, Attempt: s.manifest.Attempt + 1}
	next, job := s.repeated(), &s.version().Job
	next.Version, next.Parallelism, next.Final = s.record.Current, job.Parallelism, false
	next.EventTime = manifests.ResumeEventTime(next.EventTime, job)
	next.Begin()
	if job.State.Kind() != functions.DiskState && job.Standby == 0 { // no other state outlives its attempt
		next.Origins = nil
	}
	return next
}

// takeOrphans returns the lanes without a task that the attempt being deployed must recover. There
// are none directly after an attempt that ended cleanly.
func (s *jobStore) takeOrphans() []checkpoint.Lane {
	if s.settled {
		s.settled = false
		return nil
	}
	job := &s.version().Job
	return manifests.Orphans(s.manifest, job.Parallelism, slices.Collect(maps.Keys(wire.Clusters(job))))
}

// pendingOutput describes the committed output that is not known to be published.
func (s *jobStore) pendingOutput(ctx context.Context) (owed []string, err error) {
	for i := range s.manifest.Lanes {
		for _, outbox := range s.manifest.Lanes[i].Outboxes {
			owed = append(owed, fmt.Sprintf("outbox %d of lane %s in %s", outbox.Number, s.manifest.Lanes[i].ID, outbox.File.Name))
		}
	}
	unsent, err := s.unsent(ctx)
	return append(owed, unsent...), err
}

// unsent describes the snapshots that hold unacknowledged at-least-once output. It has to open
// them, because manifests do not list such output.
func (s *jobStore) unsent(ctx context.Context) (unsent []string, err error) {
	if s.manifest.Sent {
		return nil, nil
	}
	for _, ref := range s.manifest.Snapshots {
		file, err := checkpoint.OpenSnapshot(ctx, s.manifest.Over(s.env.Storage), ref)
		if err != nil {
			return unsent, fmt.Errorf("check for unacknowledged output: %w", err)
		}
		holds := slices.ContainsFunc(file.Sections(), func(s checkpoint.Section) bool {
			return s.Kind == checkpoint.KindOutbox && strings.HasPrefix(s.Name, wire.SendSection)
		})
		if err := file.Close(); err != nil {
			return unsent, fmt.Errorf("check for unacknowledged output: %w", err)
		}
		if holds {
			unsent = append(unsent, "at-least-once output in "+ref.Name)
		}
	}
	return unsent, nil
}

// checkDeletable rejects the deletion of a job with pending output, which would be lost silently.
// Unreadable output cannot be published anyway.
func (s *jobStore) checkDeletable(ctx context.Context, state lifecycle.JobState) error {
	if s.manifest == nil || s.record.Discard {
		return nil
	}
	owed, err := s.pendingOutput(ctx)
	if unreadable(err) {
		err = nil
	}
	if err != nil || len(owed) == 0 {
		return err
	}
	return status.Error(status.Conflict, "job-owes-output", "the job has unpublished output", fmt.Sprintf(
		"job %s is %s, and its last checkpoint holds output that may be unpublished: %s; nothing was deleted\n"+
			"weir resume %s and weir stop %s publish it; weir cancel %s --discard-output drops it",
		s.handle.Name, state, strings.Join(owed, ", "), s.handle.Name, s.handle.Name, s.handle.Name))
}

// clearRefusal forgets the refused record, after a recovery has published its outbox.
func (s *jobStore) clearRefusal() {
	s.refusedRecord, s.record.Refused = nil, nil // stored with the next record; it cannot match a later outbox
}

// pruneDiverted forgets diverted records whose outboxes have left the manifest. Until then, every
// attempt must divert them again.
func (s *jobStore) pruneDiverted() {
	if len(s.diverting) == 0 {
		return
	}
	named := map[string]bool{}
	outbox := func(lane string, number uint64) string { return fmt.Sprintf("%s %d", lane, number) }
	for i := range s.manifest.Lanes {
		for _, o := range s.manifest.Lanes[i].Outboxes {
			named[outbox(s.manifest.Lanes[i].ID, o.Number)] = true
		}
	}
	s.diverting = slices.DeleteFunc(slices.Clone(s.diverting), func(r wire.Refused) bool { return !named[outbox(r.Lane, r.Number)] })
	s.record.Diverting = s.diverting
}

// keptDiscards is the number of notes about discarded output that a job's record keeps.
const keptDiscards = 20

// withDiscardNote returns a copy of the record that notes the output about to be discarded, and the
// note. The record is nil if nothing is discarded.
func (s *jobStore) withDiscardNote(ctx context.Context) (*registry.Record, string) {
	if !s.record.Discard {
		return nil, ""
	}
	dropped, err := s.pendingOutput(ctx)
	if err != nil {
		dropped = append(dropped, fmt.Sprintf("any at-least-once output in unreadable checkpoint %d (%v)", s.manifest.Number, err))
	}
	if len(dropped) == 0 {
		return nil, ""
	}
	detail := strings.Join(dropped, ", ") + ": discarded on request, unless already published"
	r := *s.record
	r.Discarded = append(slices.Clone(r.Discarded), eventlog.Event{Time: time.Now(), Attempt: s.attempt.Attempt, Kind: eventlog.OutputDiscarded, Detail: detail})
	if over := len(r.Discarded) - keptDiscards; over > 0 {
		r.Discarded = r.Discarded[over:]
	}
	return &r, detail
}

// openLetterCount returns the number of dead letters that are neither redriven nor deleted.
func (s *jobStore) openLetterCount() uint64 {
	if s.manifest == nil {
		return 0
	}
	sum := deadletter.Sum(s.manifest.Letters)
	return uint64(sum.Topic + sum.Stored)
}

// lettersFull returns why stored dead letters keep the job from taking input, or "".
func (s *jobStore) lettersFull() string {
	if s.manifest == nil || !deadletter.Full(s.manifest.Letters) {
		return ""
	}
	if job := &s.version().Job; job.UsesKafka() || !deadletter.PauseInput(job, s.manifest.Letters) {
		return ""
	}
	sum := deadletter.Sum(s.manifest.Letters)
	return fmt.Sprintf("input is paused by %d stored dead letters of %d MiB (the limit is %d or %d MiB); redrive or delete them with weir dlq",
		sum.Stored, sum.Bytes>>20, deadletter.MaxStored, deadletter.MaxStoredBytes>>20)
}
