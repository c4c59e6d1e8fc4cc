package manifests

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// foldRetry is the pause after a failed fold. It doubles up to foldRetryMost, because each try
	// reads all files and may take minutes.
	foldRetry     = 10 * time.Second
	foldRetryMost = 10 * time.Minute
	// joinRetry is the pause after a failed join. It stays short, because a join is cheap and the
	// manifest grows until one succeeds.
	joinRetry = 10 * time.Second
)

// compaction is a fold or a join. It runs concurrently with checkpoints.
type compaction struct {
	deltas  []checkpoint.FileRef // the deltas that it replaces
	merge   bool                 // true for a join
	name    string               // output file; includes the term, to tell it from a previous leader's
	started uint64               // number of the manifest that it began at
	file    *checkpoint.FileRef  // the result; nil while in progress
}

// replace substitutes the result for its inputs, keeping later deltas after it.
func (c *compaction) replace(bases, deltas []checkpoint.FileRef) (newBases, newDeltas []checkpoint.FileRef) {
	gone := map[string]bool{}
	for _, d := range c.deltas {
		gone[d.Name] = true
	}
	placed := !c.merge
	for _, d := range deltas {
		switch {
		case !gone[d.Name]:
			newDeltas = append(newDeltas, d)
		case !placed:
			placed = true
			newDeltas = append(newDeltas, *c.file)
		}
	}
	if c.merge {
		return bases, newDeltas
	}
	return []checkpoint.FileRef{*c.file}, newDeltas
}

// Head is the latest manifest of a job, with the term and attempt that write the next one.
type Head struct {
	Manifest *checkpoint.Manifest
	Term     uint64
	Attempt  wire.Attempt
}

// Compactor schedules the compaction of checkpoint files, which a TaskManager performs. A fold is a
// full compaction into a new base, and a join merges deltas.
type Compactor struct {
	fold, join           *compaction // in progress, or finished and not yet in a manifest
	foldAfter, joinAfter time.Time   // earliest retries after a failure
	foldPause            time.Duration
}

// Reset abandons the compactions of the previous attempt.
func (p *Compactor) Reset() { p.fold, p.join = nil, nil }

// Compact starts a fold if the deltas are too large, and a join if there are too many. One of each
// may run at a time, on different deltas. A fold takes all deltas, so it waits for a join or a
// warm-up.
func (p *Compactor) Compact(at Head, warming bool, send func(*wire.Fold)) {
	now := time.Now()
	if p.fold == nil && p.join == nil && !warming && !now.Before(p.foldAfter) && (checkpoint.FoldNeeded(at.Manifest) || at.borrows()) {
		p.fold = at.request(send, at.Manifest.Deltas, false)
	}
	folding := 0 // leading deltas that the fold covers
	if p.fold != nil {
		folding = len(p.fold.deltas)
	}
	if joined := checkpoint.MergeNeeded(at.Manifest, folding); joined != nil && p.join == nil && !now.Before(p.joinAfter) {
		p.join = at.request(send, joined, true)
	}
}

// Folded returns the last epoch whose changes are in a base or are being folded into one.
func (p *Compactor) Folded(at Head) uint64 {
	last := checkpoint.Latest(at.Manifest.Bases)
	if p.fold != nil {
		last = max(last, checkpoint.Latest(p.fold.deltas))
	}
	return last
}

// Oldest returns the manifest number at which the oldest unfinished compaction may have started.
func (p *Compactor) Oldest(at Head) uint64 {
	oldest := at.Manifest.Number
	for _, c := range []*compaction{p.fold, p.join} {
		if c != nil {
			oldest = min(oldest, c.started)
		}
	}
	return oldest
}

// borrows reports whether the job still uses files of its origin savepoint. A fold copies them.
func (at Head) borrows() bool {
	own := registry.FilesPrefix(at.Attempt.Job)
	return slices.ContainsFunc(at.Manifest.Bases, func(ref checkpoint.FileRef) bool { return !strings.HasPrefix(ref.Name, own) })
}

func (at Head) request(send func(*wire.Fold), deltas []checkpoint.FileRef, merge bool) *compaction {
	kind := "fold"
	if merge {
		kind = "join"
	}
	c := &compaction{
		deltas: slices.Clone(deltas), merge: merge, started: at.Manifest.Number,
		name: fmt.Sprintf("%sbase/%d-%d-%d-%s", registry.FilesPrefix(at.Attempt.Job), at.Term, at.Attempt.Attempt, at.Manifest.Number, kind),
	}
	send(&wire.Fold{
		Attempt: at.Attempt, Name: c.name,
		Bases: at.Manifest.Bases, Deltas: c.deltas, Groups: at.Manifest.KeyGroups, Merge: merge, Now: time.Now().UnixMilli(), Inline: at.Manifest.InlineOf(c.deltas),
	})
	return c
}

// Compacted keeps a result for the next manifest, or schedules a retry.
func (p *Compactor) Compacted(f *wire.Folded, log *slog.Logger) {
	c := &p.fold
	if f.Merge {
		c = &p.join
	}
	if *c == nil || (*c).name != f.Name {
		return
	}
	if f.Error == "" {
		if (*c).file = &f.File; !f.Merge {
			p.foldPause = 0
		}
		return
	}
	log.Warn("checkpoint compaction failed; retrying", "err", f.Error)
	if f.Merge {
		p.join, p.joinAfter = nil, time.Now().Add(joinRetry)
		return
	}
	p.foldPause = min(max(2*p.foldPause, foldRetry), foldRetryMost)
	p.fold, p.foldAfter = nil, time.Now().Add(p.foldPause)
}

// TakeCompacted removes and returns the finished compactions, the fold first.
func (p *Compactor) TakeCompacted() (done []*compaction) {
	for _, c := range []**compaction{&p.fold, &p.join} {
		if *c != nil && (*c).file != nil {
			done = append(done, *c)
			*c = nil
		}
	}
	return done
}
