package jobmanager

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/planted"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// foldRetry is the pause after a fold that failed: it reads all files again, and epochs come a hundred a second. It doubles up to foldRetryMost
	// while folds go on failing, as one of many gigabytes may take minutes of a storage that refuses it in the end.
	foldRetry     = 10 * time.Second
	foldRetryMost = 10 * time.Minute
	// joinRetry is the pause after a join that failed. It stays short: a join reads little, and until one succeeds every epoch adds to what manifests name.
	joinRetry = 10 * time.Second
)

// compaction is a fold of bases and deltas, or a join of deltas, that a TaskManager makes beside the epochs.
type compaction struct {
	deltas  []checkpoint.FileRef // that it takes the place of
	merge   bool                 // it is a delta, and takes the place of these only; otherwise a base
	name    string               // of its file, with the term: a leader before this one may have asked for another
	started uint64               // number of the manifest that it began at
	file    *checkpoint.FileRef  // what came of it, for the next manifest; nil while it runs
}

// replace puts the result in place. Deltas that came since the beginning stay behind it.
func (c *compaction) replace(bases, deltas []checkpoint.FileRef) (newBases, newDeltas []checkpoint.FileRef) {
	gone := map[string]bool{}
	for _, d := range c.deltas {
		gone[d.Name] = true
	}
	placed := !c.merge
	for _, d := range deltas {
		switch {
		case !gone[d.Name] && planted.Is(planted.FoldRacesDelta):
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

// compact asks for a fold when the manifest names too many bytes of changes, and for a join when it names too many files or
// holds too many bytes of them itself. One of each runs at a time. A join may begin beside a fold, which can take many
// seconds, with deltas that are not the fold's; a fold takes all deltas, and waits for a join to end, and for a warm-up, which needs them.
func (j *master) compact() {
	now := time.Now()
	if j.fold == nil && j.join == nil && j.warming == nil && !now.Before(j.foldAfter) && (checkpoint.FoldNeeded(j.manifest) || j.borrows()) {
		j.fold = j.ask(j.manifest.Deltas, false)
	}
	folding := 0 // deltas at the front of the manifest's, which no join touches
	if j.fold != nil {
		folding = len(j.fold.deltas)
	}
	if joined := checkpoint.MergeNeeded(j.manifest, folding); joined != nil && j.join == nil && !now.Before(j.joinAfter) {
		j.join = j.ask(joined, true)
	}
}

// folded is the last epoch whose changes are in a base, or on their way into one.
func (j *master) folded() uint64 {
	last := checkpoint.Latest(j.manifest.Bases)
	if j.fold != nil {
		last = max(last, checkpoint.Latest(j.fold.deltas))
	}
	return last
}

// borrows says that state is in files of the savepoint that the job was started from: a fold makes it the job's own.
func (j *master) borrows() bool {
	own := registry.FilesPrefix(j.record.UID)
	return slices.ContainsFunc(j.manifest.Bases, func(ref checkpoint.FileRef) bool { return !strings.HasPrefix(ref.Name, own) })
}

func (j *master) ask(deltas []checkpoint.FileRef, merge bool) *compaction {
	kind := "fold"
	if merge {
		kind = "join"
	}
	c := &compaction{
		deltas: slices.Clone(deltas), merge: merge, started: j.manifest.Number,
		name: fmt.Sprintf("%sbase/%d-%d-%d-%s", registry.FilesPrefix(j.record.UID), j.term, j.attempt.Attempt, j.manifest.Number, kind),
	}
	for _, w := range slices.Sorted(maps.Keys(j.workers))[:1] {
		j.env.endpoint.Send(w, &wire.Fold{
			Attempt: j.attempt, Name: c.name,
			Bases: j.manifest.Bases, Deltas: c.deltas, Groups: j.manifest.KeyGroups, Merge: merge, Now: time.Now().UnixMilli(), Inline: j.manifest.InlineOf(c.deltas),
		})
	}
	return c
}

// compacted keeps a result for the next manifest. What failed is tried again after a while.
func (j *master) compacted(f *wire.Folded) {
	c := &j.fold
	if f.Merge {
		c = &j.join
	}
	if *c == nil || (*c).name != f.Name {
		return
	}
	if f.Error == "" {
		if (*c).file = &f.File; !f.Merge {
			j.foldPause = 0
		}
		return
	}
	j.log.Warn("fold failed", "err", f.Error)
	if f.Merge {
		j.join, j.joinAfter = nil, time.Now().Add(joinRetry)
		return
	}
	j.foldPause = min(max(2*j.foldPause, foldRetry), foldRetryMost)
	j.fold, j.foldAfter = nil, time.Now().Add(j.foldPause)
}

// takeCompacted gives the results that are there to the manifest that comes: a fold's before a join's, whose deltas are later.
func (j *master) takeCompacted() (done []*compaction) {
	for _, c := range []**compaction{&j.fold, &j.join} {
		if *c != nil && (*c).file != nil {
			done = append(done, *c)
			*c = nil
		}
	}
	return done
}
