// Package usage stores the total work of each namespace. See [Store].
package usage

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/smallfile"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// flushInterval and the TaskManagers' heartbeat bound the usage that a crash loses.
	flushInterval = 2 * time.Second

	fileWord   = "weir-usage" // of checkpoint.SealText
	fileFormat = 1
)

// files has room for about 300,000 namespaces.
var files = smallfile.Series{Prefix: "usage/", MaxBytes: 64 << 20}

// Totals has an amount of work for each namespace.
type Totals map[string]wire.UsageTotals

// raise sets each total to at least its value in floor.
func (t Totals) raise(floor Totals) {
	for namespace, work := range floor {
		t[namespace] = t[namespace].Max(work)
	}
}

// file is the stored form of the totals.
type file struct {
	Sequence uint64 `json:"sequence"`
	Totals   Totals `json:"totals"`
}

// Store adds up the work that TaskManagers report. The totals belong to no job, so restoring,
// copying or deleting a job does not change them.
//
// Readers see only what is stored, so a total never decreases. Files hold whole totals and are
// merged by their maximum, so neither a repeated write nor a replaced leader counts work twice.
// A Store is safe for concurrent use.
type Store struct {
	storage checkpoint.Storage
	log     *slog.Logger

	flushing *semaphore.Weighted // guards the next two fields
	next     Totals              // what the newest file should contain
	behind   bool                // the newest file may lack a part of next

	mu       sync.Mutex // guards the fields below
	reported Totals     // not in next yet
	added    Totals     // all work that this Store has counted
	stored   Totals     // immutable; nil until the first successful read
}

// New returns a Store whose first flush loads the totals.
func New(storage checkpoint.Storage, log *slog.Logger) *Store {
	return &Store{storage: storage, log: log, flushing: semaphore.NewWeighted(1), next: Totals{}, behind: true, reported: Totals{}, added: Totals{}}
}

// Add counts work. It does not block.
func (s *Store) Add(work Totals) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for namespace, amount := range work {
		s.reported[namespace] = s.reported[namespace].Plus(amount)
		s.added[namespace] = s.added[namespace].Plus(amount)
	}
}

// Stored returns the totals, or nil if they could not be read. The caller must not change them.
func (s *Store) Stored() Totals {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stored
}

// Run flushes regularly, and once more after ctx ends.
func (s *Store) Run(ctx context.Context) {
	for failing := false; backoff.Sleep(ctx, flushInterval); {
		err := s.Flush(ctx, nil)
		if err != nil && !failing && ctx.Err() == nil {
			s.log.Warn("cannot store the usage totals; retrying", "err", err)
		}
		failing = err != nil
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushInterval)
	defer cancel()
	if err := s.Flush(last, nil); err != nil {
		s.log.Warn("cannot store the usage totals; the most recent usage is lost", "err", err)
	}
}

// Flush stores the reported work, and raises the totals to those of a backup, which may be nil.
func (s *Store) Flush(ctx context.Context, backup Totals) error {
	if err := s.flushing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.flushing.Release(1)
	s.mu.Lock()
	s.behind = s.behind || len(s.reported)+len(backup) > 0
	s.mu.Unlock()
	for first := true; s.behind; first = false {
		newest, names, err := s.read(ctx)
		if err != nil {
			return err
		}
		s.next.raise(newest.Totals)
		s.next.raise(backup)
		s.publish(newest.Totals, first)
		if maps.Equal(s.next, newest.Totals) {
			s.behind = false
			break
		}
		body, err := smallfile.Encode(fileWord, fileFormat, file{Sequence: newest.Sequence + 1, Totals: s.next})
		if err == nil {
			err = files.Append(ctx, s.storage, newest.Sequence+1, body, names)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// publish shows the totals of the newest file, and optionally moves the reported work to next.
func (s *Store) publish(stored Totals, takeReported bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stored = stored
	if takeReported {
		for namespace, work := range s.reported {
			s.next[namespace] = s.next[namespace].Plus(work)
		}
		clear(s.reported)
	}
}

func (s *Store) read(ctx context.Context) (*file, []string, error) {
	f := &file{Totals: Totals{}}
	body, names, err := files.Newest(ctx, s.storage)
	if err != nil || len(names) == 0 {
		return f, nil, err
	}
	if err := smallfile.Decode(fileWord, fileFormat, body, f); err != nil {
		return nil, nil, fmt.Errorf("%s: %w: restore it, or rename it to use the previous totals", names[len(names)-1], err)
	}
	return f, names, files.Sync(ctx, s.storage)
}
