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
	// foldFloorBytes keeps a small job from folding all the time: with a million keys and half a million changes a second
	// 8 MiB took a tenth of the CPU. To replay as much takes some 50 ms.
	foldFloorBytes = 32 << 20
	// maxDeltas is how many delta files a manifest names before the latest are joined: a restore opens them all.
	maxDeltas = 64
	// minDeltas is the least that a share gets of maxDeltas. Fewer would cost too many joins.
	minDeltas = 16
	// smallBaseBytes is up to where a fold costs no more than joining deltas does.
	smallBaseBytes = 4 << 20
	// maxRest is how much of other kind, output above all, deltas may hold that were files of an epoch, which takes disk and no
	// time of a restore: then they are joined, which leaves it out.
	maxRest = 256 << 20
	// mergeShare is how much larger than all later ones together a delta may be to be joined with them. So every entry
	// is copied once per factor of its delta's size, not once per join.
	mergeShare = 2
	// restShare is how long a fold rests per time it works: it takes a sixteenth of a core at most. When changes come faster
	// than that, deltas grow longer, and a fold of longer deltas costs less per change.
	restShare = 15
	// hurryShare is restShare of a join, and when deltas are longer than hurryDeltas times the bases: a restore reads them all.
	hurryShare  = 3
	hurryDeltas = 2
)

// restFor is how long a fold of these files into one of a kind rests per time it works. A join is short, and until it is done
// manifests repeat what it joins.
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

// deltasLimit is MaxDeltas, but for builds whose short runs are to reach it.
func (s Share) deltasLimit() int { return planted.Limit(s.MaxDeltas(), 4) }

// blocks is how many bytes of state files hold: what a restore reads of them.
func blocks(refs ...FileRef) (sum int64) {
	for _, ref := range refs {
		sum += ref.Length - ref.Rest
	}
	return sum
}

// FoldNeeded tells that m's deltas exceed half of its bases, so that replaying them would make a restore slow; or that
// they are too many and the bases are small.
func FoldNeeded(m *Manifest) bool { return Share{Bases: m.Bases, Deltas: m.Deltas}.FoldNeeded() }

// FoldNeeded is the function of that name for one share.
func (s Share) FoldNeeded() bool {
	base := blocks(s.Bases...)
	return blocks(s.Deltas...) > max(base/2, int64(foldFloorBytes/s.divisor())) ||
		len(s.Deltas) > s.deltasLimit() && base <= int64(planted.Limit(smallBaseBytes/s.divisor(), 1<<10))
}

// MergeNeeded returns the latest of m's deltas, in their order, to be joined into one by MergeFiles; nil while a
// manifest names few enough, they hold little else, and it holds few enough of their bytes itself. The bases stay: at 100 epochs a second folding them all the time would cost more than
// everything else. The first folding deltas are in a fold that is under way, and are left alone.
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

// laden is the first of deltas with more of other kind than of state, when such hold more than maxRest of it, and else their
// number.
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

// FoldFiles writes the base file name for the key groups [from, to): the bases, which may lack some, and on them the
// deltas in their order, without what is deleted or expired at now (unix ms). It holds one key group in memory. The
// result's Number is the highest of its arguments'.
func FoldFiles(ctx context.Context, storage Storage, name string, bases, deltas []FileRef, from, to functions.KeyGroup,
	now int64) (FileRef, error) {
	return FoldGroups(ctx, storage, name, bases, deltas, GroupRange(int(from), int(to)), now)
}

// joiner makes one block of those of a key group, oldest first.
type joiner func(folder *statestore.Folder, blocks ...[]byte) ([]byte, error)

// foldAt joins blocks into one of a base, of the entries that wanted picks; nil picks all.
func foldAt(now int64, wanted func(*statestore.Entry) bool) joiner {
	return func(folder *statestore.Folder, blocks ...[]byte) ([]byte, error) {
		return folder.Pick(now, wanted, blocks...)
	}
}

// MergeFiles joins deltas, in their order, into the delta file name, for the key groups [from, to). Deletes stay.
func MergeFiles(ctx context.Context, storage Storage, name string, deltas []FileRef, from, to functions.KeyGroup) (FileRef, error) {
	return MergeGroups(ctx, storage, name, deltas, GroupRange(int(from), int(to)))
}

// FoldGroups is FoldFiles for a set of key groups.
func FoldGroups(ctx context.Context, storage Storage, name string, bases, deltas []FileRef, groups GroupSet, now int64) (FileRef, error) {
	return joinGroups(ctx, storage, name, KindBase, bases, deltas, groups, restFor(KindBase, bases, deltas), foldAt(now, nil))
}

// MergeGroups is MergeFiles for a set of key groups.
func MergeGroups(ctx context.Context, storage Storage, name string, deltas []FileRef, groups GroupSet) (FileRef, error) {
	return joinGroups(ctx, storage, name, KindDelta, nil, deltas, groups, restFor(KindDelta, nil, deltas), (*statestore.Folder).Merge)
}

// joinFiles rests for share times as long as it works.
func joinFiles(ctx context.Context, storage Storage, name string, kind SectionKind, bases, deltas []FileRef,
	from, to functions.KeyGroup, share time.Duration, join joiner) (FileRef, error) {
	return joinGroups(ctx, storage, name, kind, bases, deltas, GroupRange(int(from), int(to)), share, join)
}

func joinGroups(ctx context.Context, storage Storage, name string, kind SectionKind, bases, deltas []FileRef,
	groups GroupSet, share time.Duration, join joiner) (FileRef, error) {
	ref := FileRef{Name: name, Number: max(Latest(bases), Latest(deltas))}
	source, err := openGroups(ctx, storage, bases, deltas, groups)
	if err != nil {
		return FileRef{}, fmt.Errorf("fold into %s: %w", name, err)
	}
	err = storage.Create(ctx, name, func(out io.Writer) error {
		p := pacer{share: share, since: time.Now()}
		w := NewWriter(p.over(ctx, out))
		for group := range groups.All {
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
			if err := w.Section(kind, 0, group, "", block); err != nil {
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
