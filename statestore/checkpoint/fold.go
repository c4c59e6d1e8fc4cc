package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/planted"
	"github.com/weir-run/weir/statestore"
)

const (
	// foldFloorBytes keeps a small job from compacting constantly. At 8 MiB, a million keys with
	// 500,000 changes per second spent 10% of the CPU on it. Replaying 32 MiB takes about 50 ms.
	foldFloorBytes = 32 << 20
	// maxDeltas is the number of delta files that triggers a merge. A restore opens them all.
	maxDeltas = 64
	// minDeltas is a share's minimum part of maxDeltas. Fewer would cause too many merges.
	minDeltas = 16
	// smallBaseBytes is the base size up to which a full compaction is as cheap as a delta merge.
	smallBaseBytes = 4 << 20
	// maxRest limits the bytes in deltas that are not state, mostly output. They cost disk space
	// but no restore time. A merge drops them.
	maxRest = 256 << 20
	// mergeShare: a merge includes a delta that is at most this many times the size of all later
	// ones. An entry is thus copied a logarithmic number of times, not once per merge.
	mergeShare = 2
	// restShare is a compaction's ratio of sleep to work, which limits it to 1/16 of a core. If it
	// falls behind, the deltas grow, which lowers its cost per change.
	restShare = 15
	// hurryShare replaces restShare for merges, and if the deltas exceed hurryDeltas times the
	// bases, which slows restores.
	hurryShare  = 3
	hurryDeltas = 2
)

// restFor returns the ratio of sleep to work for compacting these files into one of a kind. Merges
// hurry: they are short, and manifests repeat their input until they finish.
func restFor(kind SectionKind, bases, deltas []FileRef) time.Duration {
	if kind == KindDelta || blocks(deltas...) > hurryDeltas*blocks(bases...)+foldFloorBytes {
		return hurryShare
	}
	return restShare
}

// Share is the part of a job's state that one TaskManager compacts. The limits on deltas are divided
// among the shares, down to a quarter, which keeps the manifest of a large job small.
type Share struct {
	Bases, Deltas []FileRef
	Of            int // the job's number of shares
}

func (s Share) divisor() int { return min(max(s.Of, 1), maxDeltas/minDeltas) }

// MaxDeltas returns the number of deltas above which the share is compacted.
func (s Share) MaxDeltas() int { return maxDeltas / s.divisor() }

// deltasLimit is MaxDeltas, but lower in test builds, so that short runs reach it.
func (s Share) deltasLimit() int { return planted.Limit(s.MaxDeltas(), 4) }

// blocks returns the bytes of state in the files, which is what a restore reads.
func blocks(refs ...FileRef) (sum int64) {
	for _, ref := range refs {
		sum += ref.Length - ref.Rest
	}
	return sum
}

// FoldNeeded reports whether m needs a full compaction: its deltas exceed half of its bases, which
// slows restores, or there are too many deltas and the bases are small.
func FoldNeeded(m *Manifest) bool { return Share{Bases: m.Bases, Deltas: m.Deltas}.FoldNeeded() }

// FoldNeeded is the function of that name for one share.
func (s Share) FoldNeeded() bool {
	base := blocks(s.Bases...)
	return blocks(s.Deltas...) > max(base/2, int64(foldFloorBytes/s.divisor())) ||
		len(s.Deltas) > s.deltasLimit() && base <= int64(planted.Limit(smallBaseBytes/s.divisor(), 1<<10))
}

// MergeNeeded returns the newest deltas of m, in order, that MergeFiles should merge. It returns
// nil while their number, their inline bytes and their bytes other than state are within limits. A
// merge leaves the bases alone, because rewriting them at 100 epochs per second would dominate all
// other costs. The first folding deltas are already being compacted, and are skipped.
func MergeNeeded(m *Manifest, folding int) []FileRef {
	return Share{Deltas: m.Deltas[folding:]}.MergeNeeded(m)
}

// MergeNeeded is the function of that name for one share of m.
func (s Share) MergeNeeded(m *Manifest) []FileRef {
	deltas := s.Deltas
	from := len(deltas)
	if from > s.deltasLimit() {
		from -= s.deltasLimit() / 2
	}
	if m.inlineBytes(deltas) > maxInlineDeltas/int64(max(s.Of, 1)) && m.inlineBytes(m.Deltas) > maxInlineDeltas {
		first := slices.IndexFunc(deltas, func(ref FileRef) bool { return m.Inline[ref.Name] != nil })
		from = min(from, first)
	}
	from = min(from, laden(deltas))
	if from == len(deltas) {
		return nil
	}
	sum := blocks(deltas[from:]...)
	for from > 0 && blocks(deltas[from-1]) <= mergeShare*sum {
		from--
		sum += blocks(deltas[from])
	}
	return deltas[from:]
}

// laden returns the index of the first delta that is mostly not state, if such deltas hold more
// than maxRest bytes of other data. Otherwise it returns len(deltas).
func laden(deltas []FileRef) int {
	first, rest := len(deltas), int64(0)
	for i, ref := range slices.Backward(deltas) {
		if ref.Rest > ref.Length/2 {
			first, rest = i, rest+ref.Rest
		}
	}
	if rest > maxRest {
		return first
	}
	return len(deltas)
}

// FoldFiles compacts the key groups [from, to) into the base file name. It applies the deltas in
// order to the bases, which may lack some groups, and drops entries that are deleted or expired at
// now (Unix ms). It holds at most one key group in memory. The result has the highest input Number.
func FoldFiles(ctx context.Context, storage Storage, name string, bases, deltas []FileRef, from, to functions.KeyGroup,
	now int64) (FileRef, error) {
	return FoldGroups(ctx, storage, name, bases, deltas, GroupRange(int(from), int(to)), now)
}

// joiner combines the blocks of a key group, given oldest first.
type joiner func(folder *statestore.Folder, blocks ...[]byte) ([]byte, error)

// foldAt returns a joiner that builds a base block of the wanted entries. nil selects all.
func foldAt(now int64, wanted func(*statestore.Entry) bool) joiner {
	return func(folder *statestore.Folder, blocks ...[]byte) ([]byte, error) {
		return folder.Pick(now, wanted, blocks...)
	}
}

// MergeFiles merges the key groups [from, to) of deltas into one delta file. It keeps deletes.
func MergeFiles(ctx context.Context, storage Storage, name string, deltas []FileRef, from, to functions.KeyGroup) (FileRef, error) {
	return MergeGroups(ctx, storage, name, deltas, GroupRange(int(from), int(to)))
}

// FoldGroups is FoldFiles for a set of key groups.
func FoldGroups(ctx context.Context, storage Storage, name string, bases, deltas []FileRef, groups GroupSet, now int64) (FileRef, error) {
	return joinGroups(ctx, storage, name, KindBase, bases, deltas, groups, restFor(KindBase, bases, deltas), now)
}

// MergeGroups is MergeFiles for a set of key groups.
func MergeGroups(ctx context.Context, storage Storage, name string, deltas []FileRef, groups GroupSet) (FileRef, error) {
	return joinGroups(ctx, storage, name, KindDelta, nil, deltas, groups, restFor(KindDelta, nil, deltas), 0)
}

// joinGroups sleeps share times as long as it works. A base drops the entries that have expired at now.
func joinGroups(ctx context.Context, storage Storage, name string, kind SectionKind, bases, deltas []FileRef,
	groups GroupSet, share time.Duration, now int64) (FileRef, error) {
	join := foldAt(now, nil)
	if kind == KindDelta {
		join = (*statestore.Folder).Merge
	}
	keep := func(e *statestore.Entry) bool {
		return kind == KindDelta || e.Present && (e.Expires == 0 || e.Expires > now)
	}
	ref := FileRef{Name: name, Number: max(Latest(bases), Latest(deltas))}
	source, err := openGroups(ctx, storage, bases, deltas, groups)
	if err != nil {
		return FileRef{}, fmt.Errorf("fold into %s: %w", name, err)
	}
	err = storage.Create(ctx, name, func(out io.Writer) error {
		p := pacer{share: share, since: time.Now()}
		w := NewWriter(p.over(ctx, out))
		whole := wholeLimit(ctx)
		for group := range groups.All {
			write := func(block []byte) error { return w.Section(kind, 0, group, "", block) }
			if source.bytes(group) > whole {
				if err := source.inPieces(ctx, group, &p, nil, keep, write); err != nil {
					return fmt.Errorf("key group %d: %w", group, err)
				}
				continue
			}
			block, err := source.join(ctx, group, join)
			p.exclude(source.waited)
			if err == nil {
				err = p.pace(ctx)
			}
			if err != nil {
				return err
			}
			if block == nil {
				continue
			}
			if err := write(block); err != nil {
				return err
			}
		}
		return w.Close(&ref)
	})
	if err = errors.Join(err, source.close()); err != nil {
		return FileRef{}, fmt.Errorf("fold into %s: %w", name, err)
	}
	return ref, nil
}
