package jobmanager

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

// sweepEvery is the number of epochs between sweeps, each of which lists the job's directory.
const sweepEvery = 64

// sweeper deletes expired manifests and unreferenced files.
type sweeper struct {
	handle *jobHandle
	store  *jobStore

	sweeping   bool
	sinceSweep int // epochs
}

// due counts a committed epoch and reports whether it is time to sweep.
func (s *sweeper) due() bool {
	s.sinceSweep++
	return s.sinceSweep >= planted.Limit(sweepEvery, 6)
}

// sweep starts a sweep in the background. It keeps the files of compactions from manifest
// oldestCompaction on, and of triggers from undecided on.
func (s *sweeper) sweep(ctx context.Context, oldestCompaction, undecided uint64) {
	if s.sweeping {
		return
	}
	s.sweeping, s.sinceSweep = true, 0
	inUse := s.namesInUse(oldestCompaction, undecided)
	newest, retain := s.store.manifest.Number, uint64(max(s.store.version().Job.Checkpoints.Retain, 1))
	oldest := newest + 1 - min(retain, newest) // fixed here, like inUse: a savepoint that begins meanwhile reads later manifests
	age := s.store.version().Job.Checkpoints.RetainFor
	manifests, left := s.store.manifests, s.abandoned()
	s.handle.env.background.Go(func() error {
		err := manifests.Reclaim(ctx, left)
		if err == nil && age > 0 {
			oldest, err = manifests.Since(ctx, time.Now().Add(-age), newest+1-min(functions.MaxRetain, newest), oldest)
		}
		if err == nil {
			err = manifests.Sweep(ctx, oldest, inUse)
		}
		s.handle.inbox.Put(func(context.Context) error {
			s.sweeping = false
			if err != nil && ctx.Err() == nil {
				s.handle.log.Warn("cannot delete old checkpoint files; retrying later", "err", err)
			}
			return nil
		})
		return nil
	})
}

// abandoned matches the files that failed epochs, compactions and attempts may have left;
// namesInUse then protects those still needed. Files of a later term or attempt belong to a new
// leader.
func (s *sweeper) abandoned() func(name string) bool {
	own, term, attempt := registry.FilesPrefix(s.store.record.UID), s.store.term, s.store.attempt.Attempt
	return func(name string) bool {
		for _, directory := range []string{"data/", "base/"} {
			if of, by, ok := makerOf(name, own+directory); ok {
				return of <= term && by <= attempt
			}
		}
		return olderFile(name, own+"spill/", attempt)
	}
}

// namesInUse matches the files that are pinned or that a future manifest may list. This includes
// the segments that an adopted attempt spilled under an earlier term.
func (s *sweeper) namesInUse(oldestCompaction, undecided uint64) func(name string) bool {
	data := fmt.Sprintf("%sdata/%d-%d-", registry.FilesPrefix(s.store.record.UID), s.store.term, s.store.attempt.Attempt)
	base := fmt.Sprintf("%sbase/%d-%d-", registry.FilesPrefix(s.store.record.UID), s.store.term, s.store.attempt.Attempt)
	spill, term, attempt := registry.FilesPrefix(s.store.record.UID)+"spill/", s.store.term, s.store.attempt.Attempt
	wanted := map[string]bool{}
	for m := range s.store.pinned {
		for _, ref := range m.Files() {
			wanted[ref.Name] = true
		}
	}
	return func(name string) bool {
		if wanted[name] {
			return true
		}
		if number, ok := fileNumber(name, data); ok {
			return number >= undecided
		}
		if of, ok := fileNumber(name, spill); ok {
			return of < term && !olderFile(name, spill, attempt)
		}
		number, ok := fileNumber(name, base)
		return ok && number >= oldestCompaction
	}
}

// olderFile reports whether a file was created by an earlier attempt.
func olderFile(name, prefix string, attempt uint64) bool {
	_, by, ok := makerOf(name, prefix)
	return ok && by < attempt
}

// makerOf parses a name of the form "<prefix><term>-<attempt>-...".
func makerOf(name, prefix string) (term, attempt uint64, ok bool) {
	if term, ok = fileNumber(name, prefix); ok {
		attempt, ok = fileNumber(name, fmt.Sprintf("%s%d-", prefix, term))
	}
	return term, attempt, ok
}

// fileNumber parses the number that follows prefix in name.
func fileNumber(name, prefix string) (uint64, bool) {
	if len(name) <= len(prefix) || name[:len(prefix)] != prefix {
		return 0, false
	}
	var n uint64
	for _, c := range []byte(name[len(prefix):]) {
		if c < '0' || c > '9' {
			break
		}
		n = n*10 + uint64(c-'0')
	}
	return n, true
}
