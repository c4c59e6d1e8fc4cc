package jobstore

import (
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/facts"
	"github.com/weir-run/weir/runtime/jobmanager/internal/manifests"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Repeated returns the next manifest with the content of the latest, less the output known to be
// published.
func (s *Store) Repeated() *checkpoint.Manifest {
	if !s.output.settled {
		return manifests.Repeat(s.manifest, time.Now())
	}
	next := manifests.Settled(s.manifest, time.Now())
	next.Sent = true
	return next
}

// NextAttempt advances the attempt number and returns the manifest that records it.
func (s *Store) NextAttempt() *checkpoint.Manifest {
	s.attempt = wire.Attempt{Job: s.record.UID, Attempt: s.manifest.Attempt + 1}
	next, job := s.Repeated(), &s.Version().Job
	next.Version, next.Parallelism, next.Final = s.record.Current, job.Parallelism, false
	facts.Attempt(next, job)
	return next
}

// SkipAttempt uses up an attempt number, so that no leader adopts tasks of the last attempt after
// the next manifest.
func (s *Store) SkipAttempt() { s.attempt.Attempt = s.manifest.Attempt + 1 }

// StopManifest returns the final manifest of a job that stops, or nil if it needs none.
func (s *Store) StopManifest() *checkpoint.Manifest {
	m, discard := s.manifest, s.record.Discard
	// A replaced leader may still be watching the input of a job that slept. Its wake must find the
	// next manifest number taken, or the job would run once more after it has stopped.
	fence := s.Version().Job.ScalesToZero() && s.termClaim == 0 && m.Claim < s.record.Sequence
	needed := fence || !m.Final || discard && !m.Sent
	if m.Number == 0 || !needed {
		return nil
	}
	last := manifests.Settled(m, time.Now())
	last.Final, last.Sent = true, last.Sent || s.output.sent || discard
	return last
}
