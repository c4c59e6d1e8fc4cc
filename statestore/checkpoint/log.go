package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/commitpath"
)

// Log is a job's manifest log, as one coordinator uses it during its term: Latest, then Append and Sweep. Get, List and
// Verify serve any reader. It is safe from several goroutines.
//
// All files under the prefix are the log's: what no kept manifest names is deleted by Sweep in time.
type Log struct {
	storage Storage
	prefix  string // ends in '/'

	mu      sync.Mutex        // guards what follows
	ended   error             // of the term: why nothing can be appended
	opened  bool              // Latest came through
	numbers []uint64          // of manifests that exist, ascending
	seal    []byte            // the last line of the latest of them
	writing chan struct{}     // closed when the current Append ends; nil if there is none
	coming  []byte            // the last line of what it writes
	term    uint64            // the highest of any manifest that Latest met
	minTerm uint64            // of further manifests: above that of every write that may still arrive
	indexed map[uint64]bool   // the manifests that lastUse covers
	lastUse map[string]uint64 // by file, the newest manifest that names it
	doomed  map[string]bool   // files that are nobody's unless a kept manifest names them
}

// OpenLog makes a log of the manifests below a prefix such as "jobs/ab12". It reads nothing.
func OpenLog(storage Storage, prefix string) *Log {
	return &Log{storage: storage, prefix: strings.TrimSuffix(prefix, "/") + "/", indexed: map[uint64]bool{}, lastUse: map[string]uint64{}}
}

// Name is the name of a file of this log's job, for snapshots and bases: they belong below the prefix.
func (l *Log) Name(file string) string { return l.prefix + file }

// List returns the numbers of all manifests that count, ascending: ErrDamaged when one between them is missing.
func (l *Log) List(ctx context.Context) ([]uint64, error) {
	found, err := l.look(ctx, l.prefix+manifestPrefix)
	return found.numbers, err
}

// maxLooks bounds how often a listing is made again that has a gap, or whose newest manifest is gone: each time but one, a sweep has to
// have gone on meanwhile.
const maxLooks = 64

// listing is what is below the prefix.
type listing struct {
	others  []string // that are no manifests
	numbers []uint64
	stale   []string // manifests that do not count
	term    uint64   // the highest of those
}

// look lists the files with a prefix, and the numbers of the manifests among them. A listing is not made in one moment:
// beside the sweep of an earlier term it may hold a manifest and lack a later one, both deleted by its end. So a gap counts
// when two listings in a row have it: a sweep deletes the oldest first, and the second would lack what is below too.
func (l *Log) look(ctx context.Context, prefix string) (found listing, err error) {
	var before []string
	for looks := 1; ; looks++ {
		names, err := l.storage.List(ctx, prefix)
		if err != nil {
			return listing{}, fmt.Errorf("manifest log %s: %w", l.prefix, err)
		}
		var others []string
		manifests := names[:0:0]
		for _, name := range names {
			if strings.HasPrefix(name, l.prefix+manifestPrefix) {
				manifests = append(manifests, name)
			} else {
				others = append(others, name)
			}
		}
		found, err = l.numbersOf(ctx, manifests)
		found.others = others
		gap := errors.Is(err, ErrDamaged) || errors.Is(err, ErrNotExist) || len(found.stale) > 0
		if !gap || slices.Equal(manifests, before) || looks == maxLooks {
			return found, err
		}
		before = manifests
	}
}

// numbersOf reads the numbers out of names. A number is taken only by who has the one before, so the log went up to what lies above
// a gap. What lies below it is stale when it is of another term: a coordinator wrote it under a number that others had swept,
// one that was paused in an earlier term, or one that began its own behind what it had read before. Otherwise something is
// missing.
func (l *Log) numbersOf(ctx context.Context, names []string) (found listing, err error) {
	for _, name := range names {
		number, ok := manifestNumber(l.prefix, name)
		if !ok || number == 0 {
			return listing{}, fmt.Errorf("manifest log: %s: %w: invalid manifest name", name, ErrDamaged)
		}
		if n := len(found.numbers); n > 0 && number != found.numbers[n-1]+1 {
			below, err := l.Get(ctx, found.numbers[n-1])
			if err != nil {
				return listing{}, err
			}
			above, err := l.Get(ctx, number)
			if err != nil {
				return listing{}, err
			}
			if below.Term == above.Term && below.Claim == above.Claim {
				return listing{}, fmt.Errorf("manifest log: %s: %w: it is missing, but %s exists", manifestName(l.prefix, found.numbers[n-1]+1),
					ErrDamaged, name)
			}
			for _, old := range found.numbers {
				found.stale = append(found.stale, manifestName(l.prefix, old))
			}
			found.term = max(found.term, below.Term)
			found.numbers = found.numbers[:0]
		}
		found.numbers = append(found.numbers, number)
	}
	return found, nil
}

// Latest reads the manifest with the highest number, nil when there is none. One that cannot be read is an error that
// names the file; no older one takes its place. It begins a term: what is under the prefix at this time and named by no
// kept manifest is left over from earlier terms.
func (l *Log) Latest(ctx context.Context) (*Manifest, error) {
	found, latest, seal, err := l.newest(ctx)
	if err != nil {
		return nil, err
	}
	doomed := map[string]bool{}
	for _, name := range append(found.others, found.stale...) {
		doomed[name] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.opened, l.numbers, l.seal, l.doomed, l.term = true, found.numbers, seal, doomed, found.term
	if latest != nil {
		l.index(latest.Number, latest.Files())
		l.term = max(l.term, latest.Term)
	}
	return latest, nil
}

// newest lists everything below the prefix, and reads the manifest with the highest number. When that is gone by then, an earlier term
// has gone on meanwhile and swept it: there are higher ones.
func (l *Log) newest(ctx context.Context) (found listing, m *Manifest, seal []byte, err error) {
	for range maxLooks {
		if found, err = l.look(ctx, l.prefix); err != nil {
			return listing{}, nil, nil, err
		}
		if len(found.numbers) == 0 {
			return found, nil, nil, nil
		}
		if m, seal, err = l.read(ctx, found.numbers[len(found.numbers)-1]); !errors.Is(err, ErrNotExist) {
			break
		}
	}
	return found, m, seal, err
}

// Term is the highest of any manifest that Latest met, also of those that do not count: the next one is higher.
func (l *Log) Term() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}

// Get reads one manifest.
func (l *Log) Get(ctx context.Context, number uint64) (*Manifest, error) {
	m, _, err := l.read(ctx, number)
	return m, err
}

// Since is the number of the oldest manifest that was written at a time or later, among those from one number on, and below another: which it is when
// there is none.
func (l *Log) Since(ctx context.Context, at time.Time, from, below uint64) (uint64, error) {
	l.mu.Lock()
	numbers := slices.Clone(l.numbers)
	l.mu.Unlock()
	numbers = slices.DeleteFunc(numbers, func(n uint64) bool { return n < from || n >= below })
	var err error
	older := sort.Search(len(numbers), func(i int) bool {
		m, failed := l.Get(ctx, numbers[i])
		if failed != nil {
			err = failed
			return true
		}
		return !m.Time.Before(at)
	})
	if err != nil || older == len(numbers) {
		return below, err
	}
	return numbers[older], nil
}

// read reads a manifest and its last line.
func (l *Log) read(ctx context.Context, number uint64) (m *Manifest, seal []byte, err error) {
	name := manifestName(l.prefix, number)
	b, err := readFile(ctx, l.storage, name, maxManifestBytes)
	if err == nil {
		m, err = DecodeManifest(b)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("manifest %s: %w", name, err)
	}
	if m.Number != number {
		return nil, nil, fmt.Errorf("manifest %s: %w: it contains manifest number %d", name, ErrDamaged, m.Number)
	}
	return m, lastLine(b), nil
}

// Append makes m durable under its number, which must follow the last one; it sets m.Format and may raise m.Term. ErrExists means that
// another coordinator has the number. Any other error leaves unclear whether m is committed. After either the term has
// ended, and every further Append fails. One that would be too large to be read back is refused, and nothing has happened.
func (l *Log) Append(ctx context.Context, m *Manifest) error {
	m.Format = m.format()
	l.mu.Lock()
	m.Term = max(m.Term, l.minTerm)
	l.mu.Unlock()
	b, err := EncodeManifest(m)
	if err != nil {
		return err
	}
	if len(b) > maxManifestBytes {
		return fmt.Errorf("append manifest %d: %d bytes exceed the limit of %d", m.Number, len(b), maxManifestBytes)
	}
	files := m.Files()
	l.mu.Lock()
	ended, opened, next, seal := l.ended, l.opened, l.next(), l.seal
	for _, ref := range files {
		delete(l.doomed, ref.Name)
	}
	l.mu.Unlock()
	if ended != nil {
		return fmt.Errorf("append manifest %d: the term has ended: %w", m.Number, ended)
	}
	// Without any manifest a log may begin above 1: a job made from a savepoint goes on above its numbers.
	if !opened || m.Number < next || next > 1 && m.Number != next {
		panic(fmt.Sprintf("checkpoint: append manifest %d, want %d after Latest (called: %v)", m.Number, next, opened))
	}
	written := make(chan struct{})
	defer close(written)
	l.mu.Lock()
	l.writing, l.coming = written, lastLine(b)
	l.mu.Unlock()
	err = l.create(commitpath.Write.On(ctx), m.Number, b)
	if errors.Is(err, commitpath.ErrLost) {
		b, err = l.replaceLost(ctx, m, b)
	}
	if err == nil {
		err = l.follows(ctx, m.Number, seal)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writing, l.coming = nil, nil
	if err != nil {
		l.ended = err
		return fmt.Errorf("append manifest %d: %w", m.Number, err)
	}
	l.numbers, l.seal = append(l.numbers, m.Number), lastLine(b)
	l.index(m.Number, files)
	return nil
}

func (l *Log) create(ctx context.Context, number uint64, b []byte) error {
	return l.storage.Create(ctx, manifestName(l.prefix, number), func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}

// replaceLost writes m again after a lost write, and returns the copy that was stored.
//
// The other copy may arrive after a sweep has freed the name. If the two were equal, it would then
// satisfy the fence of a replaced leader, and leave a gap that looks like damage. So the copies and
// the later manifests all get different terms, as if the job had restarted in between. A successor may
// have one of these terms too, but never the same Claim.
func (l *Log) replaceLost(ctx context.Context, m *Manifest, lost []byte) ([]byte, error) {
	m.Term++
	l.mu.Lock()
	l.minTerm = m.Term + 1
	l.mu.Unlock()
	second, err := EncodeManifest(m)
	if err == nil {
		err = l.create(ctx, m.Number, second)
	}
	if errors.Is(err, ErrExists) { // the lost copy has arrived, or another leader's manifest
		m.Term--
		return lost, l.follows(ctx, m.Number+1, lastLine(lost))
	}
	return second, err
}

// next is the number that the next manifest has. It is called with the lock held.
func (l *Log) next() uint64 {
	if n := len(l.numbers); n > 0 {
		return l.numbers[n-1] + 1
	}
	return 1
}

// follows says whether a manifest that was just written is the latest of its log. The number of a coordinator that was
// paused may be free although it was taken, when its successors have swept it. Sweeps delete the oldest first, and keep the
// newest: so what went before it is gone then, or is what another paused coordinator wrote in its place, or, when nothing went
// before, there are higher numbers. seal is the last line of what went before, which holds its checksum; nil: nothing did.
func (l *Log) follows(ctx context.Context, number uint64, seal []byte) error {
	if seal != nil {
		before, err := l.storage.Open(commitpath.Fence.On(ctx), manifestName(l.prefix, number-1))
		if errors.Is(err, ErrNotExist) {
			return fmt.Errorf("%w: a newer leader already used and deleted this manifest number", ErrExists)
		}
		if err != nil {
			return err
		}
		last := make([]byte, len(seal))
		at := before.Size() - int64(len(seal))
		if at >= 0 {
			err = readAt(before, last, at)
		}
		if err = errors.Join(err, before.Close()); err == nil && !bytes.Equal(last, seal) {
			err = fmt.Errorf("%w: manifest %d was written by another leader", ErrExists, number-1)
		}
		return err
	}
	names, err := l.storage.List(ctx, l.prefix+manifestPrefix)
	if err == nil && len(names) > 0 && names[len(names)-1] != manifestName(l.prefix, number) {
		err = fmt.Errorf("%w: a newer leader already used and deleted this manifest number", ErrExists)
	}
	return err
}

// Verify checks every file that m names or holds, by length and footer; deep reads all their sections too.
func (l *Log) Verify(ctx context.Context, m *Manifest, deep bool) error {
	var errs []error
	files := m.Over(l.storage)
	for ref := range m.refs {
		s, err := OpenSnapshot(ctx, files, ref)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if deep {
			errs = append(errs, s.verify())
		}
		errs = append(errs, s.Close())
	}
	return errors.Join(errs...)
}

// Sync makes the log durable as it is seen: without the manifests that were swept, and with one whose Append has ended in doubt.
func (l *Log) Sync(ctx context.Context) error {
	return l.storage.Sync(ctx, strings.TrimSuffix(l.prefix, "/"))
}
