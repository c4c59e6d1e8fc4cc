// Package jobstore writes a job's record and manifests, and fences the writes of replaced
// JobManagers. See [Store].
package jobstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/admission"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/runtime/jobmanager/internal/rewrite"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Store is one JobManager's copy of a job's newest record and manifest. It belongs to the goroutine
// of the job's master.
//
// A job is stored as two series of files. Each file is created only if it is absent, so of two
// writers that have read the same file, only one can write the next.
//
//	registry/<job>/<sequence>      4 ------------- 5 ---- 6     versions and desired state
//	                               ^               ^
//	                               | Claim         | Claim
//	jobs/<uid>/manifest-<number>   17 -- 18 -- 19  20 -- 21     checkpoints
//	                               '-- Term 2 --'  '-Term 3-
//
// A term is one writer's uninterrupted use of the manifest log. The log alone would not fence: a
// replaced leader could read it again, take the next number, and run a job that its successor has
// canceled. So before its first manifest, a term claims the job by saving the record, even if that
// is unchanged. A replaced leader fails there, because only the leader may read the record again.
//
//	             Save                 Save fails
//	unclaimed ----------> claimed ----------------> in doubt
//	          <----------         <----------------
//	   DropClaim, EndTerm                Save
//
// In any state, a Save that loses to another writer leads to "unclaimed", and one that fails in
// another way to "in doubt": its file may exist, so the master must save again to override it.
//
//	          Load             Append               EndTerm
//	unread ---------> read -------------> written -----------> ended
//	   ^                   (needs a claim)                       |
//	   '-------------------- ReleaseAttempt ---------------------'
//
// After an Append has failed, the master must start another term. An ended term keeps its manifest
// until the tasks have halted. Without tasks, ForgetManifest leads directly to "unread".
type Store struct {
	config Config

	record        *registry.Record
	claim         claimState
	claimSequence uint64 // of the record that made the claim
	deleteInDoubt bool   // a failed Save may have created a tombstone

	log       *checkpoint.Log
	manifest  *checkpoint.Manifest // nil while the log is unread
	term      uint64
	usedTerm  uint64 // the highest of earlier logs, whose retried writes may still arrive
	termClaim uint64 // record sequence at the term's first manifest; 0 before that
	termEnded bool
	attempt   wire.Attempt

	output output
}

type claimState int

const (
	unclaimed claimState = iota
	claimed
	inDoubt
)

// Config connects a Store to its JobManager.
type Config struct {
	Storage       checkpoint.Storage
	Registry      *registry.Registry
	Leader        admission.Leader
	RecordChanged func() // called after a record has been saved or adopted
}

// ErrOvertaken means that a replaced leader wrote to the job after it was read. The caller must
// start another term.
var ErrOvertaken = errors.New("the previous leader changed the job after it was loaded: try again")

// These errors mean that the job no longer exists.
var (
	ErrDeleted          = errors.New("an earlier deletion took effect")
	ErrDeletedElsewhere = errors.New("another JobManager deleted the job")
)

// New returns the unclaimed and unread Store of the job with record r, which it takes over.
func New(c Config, r *registry.Record) *Store {
	s := &Store{config: c, record: r, output: output{refused: r.Refused, diverting: r.Diverting}}
	s.log = s.openLog()
	return s
}

// Record returns the record, which the Store updates in place. To change it, pass a copy to Save.
func (s *Store) Record() *registry.Record { return s.record }

// Version returns the current version.
func (s *Store) Version() *registry.Version { return s.record.Version(s.record.Current) }

// Manifest returns the latest manifest, or nil if the log is unread. It must not be changed.
func (s *Store) Manifest() *checkpoint.Manifest { return s.manifest }

// RunsCurrent reports whether a manifest has the current version, and the result of any restore.
func (s *Store) RunsCurrent(m *checkpoint.Manifest) bool {
	return m.Version == s.record.Current && !s.record.AwaitsRestore(m)
}

// Log returns the term's log, for reading and sweeping.
func (s *Store) Log() *checkpoint.Log { return s.log }

// Term returns the number of the term.
func (s *Store) Term() uint64 { return s.term }

// Attempt returns the latest attempt.
func (s *Store) Attempt() wire.Attempt { return s.attempt }

// Head returns Manifest, Term and Attempt together.
func (s *Store) Head() manifests.Head {
	return manifests.Head{Manifest: s.manifest, Term: s.term, Attempt: s.attempt}
}

// Claimed reports whether the job is claimed, and by the record with which sequence.
func (s *Store) Claimed() (sequence uint64, ok bool) { return s.claimSequence, s.claim == claimed }

// RecordInDoubt reports whether a failed Save may have created a newer record.
func (s *Store) RecordInDoubt() bool { return s.claim == inDoubt }

// DeleteInDoubt reports whether a failed Save may have deleted the job.
func (s *Store) DeleteInDoubt() bool { return s.deleteInDoubt }

// ClaimNew counts the first record of a job, which this JobManager has just written, as the claim.
func (s *Store) ClaimNew() { s.claim, s.claimSequence = claimed, s.record.Sequence }

// DropClaim makes the next Append need another Save. A record in doubt stays in doubt.
func (s *Store) DropClaim() {
	if s.claim == claimed {
		s.claim = unclaimed
	}
}

// Save makes r the job's record, and claims the job. It returns ErrDeleted if it finds that a
// deletion in doubt took effect. Pass its error to ResolveConflict.
func (s *Store) Save(ctx context.Context, r *registry.Record) error {
	deletes := r.Deleted
	if err := s.writeRecord(ctx, r); err != nil {
		if deletes {
			s.deleteInDoubt = s.claim == inDoubt
		}
		return err
	}
	*s.record, s.deleteInDoubt = *r, false
	if r.Deleted && !deletes {
		return ErrDeleted
	}
	s.config.RecordChanged()
	return nil
}

func (s *Store) writeRecord(ctx context.Context, r *registry.Record) error {
	if s.claim == inDoubt { // a new leader may have acted on that record, so do not override it
		if err := s.config.Leader.Check(ctx); err != nil {
			return err
		}
	}
	err := s.config.Registry.Save(ctx, r)
	switch {
	case errors.Is(err, checkpoint.ErrExists):
		s.claim = unclaimed
	case err != nil:
		s.claim = inDoubt
	case s.claim != claimed:
		s.claim, s.claimSequence = claimed, r.Sequence
	}
	return err
}

// ResolveConflict returns the error to report for a Save or an Append that returned err. If another
// JobManager wrote first and this one is still the leader, it adopts the newest record and returns
// ErrOvertaken, or returns ErrDeletedElsewhere. A replaced leader gets checkpoint.ErrExists.
func (s *Store) ResolveConflict(ctx context.Context, err error) error {
	if !s.config.Leader.Elected || !errors.Is(err, checkpoint.ErrExists) {
		return err
	}
	if superseded := s.config.Leader.Superseded; superseded != nil {
		replaced, checkErr := superseded(ctx)
		if checkErr != nil {
			return checkErr
		}
		if replaced {
			return fmt.Errorf("this JobManager is no longer the leader: %w", err)
		}
	}
	newest, readErr := s.config.Registry.Newest(ctx, s.record.Name)
	switch {
	case readErr != nil:
		return readErr
	case newest == nil || newest.Deleted:
		s.DropClaim()
		return ErrDeletedElsewhere
	case newest.UID != s.record.UID:
		return err
	}
	*s.record = *newest
	s.DropClaim()
	s.config.RecordChanged()
	return fmt.Errorf("%w (%v)", ErrOvertaken, err)
}

// Load starts a term by reading the latest manifest. If there is none, it builds the initial one.
func (s *Store) Load(ctx context.Context) error {
	s.manifest = nil
	latest, err := s.reopenLog(ctx)
	if err != nil {
		return err
	}
	if latest == nil {
		latest, err = s.initialManifest(ctx)
		if err != nil {
			return err
		}
	} else if latest.Claim > s.record.Sequence {
		s.DropClaim() // another JobManager has made a later one
	}
	s.manifest, s.term = latest, max(s.usedTerm, s.log.Term())+1
	s.attempt = wire.Attempt{Job: s.record.UID, Attempt: latest.Attempt}
	s.output.sent, s.output.settled = false, false
	return nil
}

// TakeOver starts a term that continues the attempt that Load found, after any checkpoints that the
// previous leader has committed since. It returns ErrOvertaken if that attempt has ended or runs
// another version. The next Append fences the previous leader.
func (s *Store) TakeOver(ctx context.Context) error {
	latest, err := s.reopenLog(ctx)
	if err != nil {
		return err
	}
	if latest == nil || latest.Attempt != s.attempt.Attempt || latest.Final || !s.RunsCurrent(latest) {
		return ErrOvertaken
	}
	s.manifest, s.term = latest, max(s.usedTerm, s.log.Term())+1
	return nil
}

func (s *Store) openLog() *checkpoint.Log {
	return checkpoint.OpenLog(s.config.Storage, registry.FilesPrefix(s.record.UID))
}

func (s *Store) reopenLog(ctx context.Context) (latest *checkpoint.Manifest, err error) {
	s.usedTerm = max(s.usedTerm, s.log.Term())
	s.log, s.termClaim = s.openLog(), 0
	return s.log.Latest(ctx)
}

// initialManifest returns an empty manifest, or that of the savepoint from which the job starts.
func (s *Store) initialManifest(ctx context.Context) (*checkpoint.Manifest, error) {
	job := &s.Version().Job
	m := &checkpoint.Manifest{KeyGroups: job.KeyGroups, Parallelism: job.Parallelism}
	var previous *functions.Job
	if from := s.record.From; from != nil {
		savepoint, err := checkpoint.ReadSavepoint(ctx, s.config.Storage, from.Savepoint)
		if err == nil && savepoint.State != checkpoint.SavepointComplete {
			err = fmt.Errorf("savepoint %s is %s: %w", savepoint.Name, savepoint.State, checkpoint.ErrNotExist)
		}
		if err == nil {
			// The name is random, because the job is not claimed yet. Sweeps remove an unused file.
			files := &rewrite.Files{Storage: s.config.Storage, Prefix: registry.FilesPrefix(s.record.UID) + "erasures/" + rand.Text()}
			m, err = files.Inherit(ctx, savepoint)
			previous = savepoint.Spec()
		}
		if err != nil {
			return nil, fmt.Errorf("start job %s: %w", s.record.Name, err)
		}
		facts.FromSavepoint(m)
	}
	m.UID, m.Job, m.Version = s.record.UID, s.record.Name, s.record.Current
	facts.NewCode(m, previous, job)
	return m, nil
}

// Append commits the next manifest of a claimed job. Pass its error to ResolveConflict.
func (s *Store) Append(ctx context.Context, next *checkpoint.Manifest) error {
	if s.claim != claimed {
		return fmt.Errorf("write manifest %d: job %s is not claimed", next.Number, s.record.Name)
	}
	first := s.termClaim == 0
	if first {
		s.termClaim = s.record.Sequence
	}
	next.Term, next.Claim, next.Attempt = s.term, s.termClaim, s.attempt.Attempt
	err := s.log.Append(ctx, next)
	if err == nil && (first || s.manifest.Final) {
		err = s.confirmClaim(ctx)
	}
	if err != nil {
		return fmt.Errorf("write manifest %d (outcome unknown): %w", next.Number, err)
	}
	s.manifest = next
	s.pruneDiverted()
	return nil
}

// confirmClaim checks that no successor has written a record. A free manifest number does not prove
// that: a successor may have deleted the log, or stopped a job whose manifest was already final.
func (s *Store) confirmClaim(ctx context.Context) error {
	newest, err := s.config.Registry.Refresh(ctx, s.record.Name)
	if err == nil && (newest == nil || newest.UID != s.record.UID || newest.Sequence > s.record.Sequence) {
		err = fmt.Errorf("%w: another JobManager has written a newer record of job %s", checkpoint.ErrExists, s.record.Name)
	}
	return err
}

// EndTerm drops the claim after an error, and makes ReleaseAttempt forget the manifest.
func (s *Store) EndTerm() {
	s.DropClaim()
	s.termEnded = true
}

// ReleaseAttempt must be called after all tasks have halted.
func (s *Store) ReleaseAttempt() {
	if s.termEnded {
		s.manifest, s.termEnded = nil, false
	}
}

// ForgetManifest marks the log as unread.
func (s *Store) ForgetManifest() { s.manifest = nil }

// Sync makes the latest manifest durable. One that this term has only read may not be.
func (s *Store) Sync(ctx context.Context) error {
	if s.termClaim != 0 {
		return nil
	}
	if err := s.log.Sync(ctx); err != nil {
		return fmt.Errorf("sync manifest %d: %w", s.manifest.Number, err)
	}
	return nil
}

// LastCommitted returns the newest manifest. After a failed write, as on a full disk, only the
// storage knows which one that is.
func (s *Store) LastCommitted(ctx context.Context) (*checkpoint.Manifest, error) {
	if s.manifest != nil {
		return s.manifest, nil
	}
	log := s.openLog()
	m, err := log.Latest(ctx)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, errors.New("none has been written yet")
	}
	return m, log.Sync(ctx) // the failed write may be visible but not durable
}
