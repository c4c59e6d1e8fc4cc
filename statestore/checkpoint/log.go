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

// Log is a job's manifest log. In each term, a coordinator calls Latest, then Append and Sweep. Any
// reader may call Get, List and Verify. It is safe for concurrent use.
//
// The log owns all files under its prefix. Sweep eventually deletes those that no retained manifest
// lists.
type Log struct {
	storage Storage
	prefix  string // ends in '/'

	mu       sync.Mutex        // guards what follows
	ended    error             // why the term ended; Append fails once it is set
	opened   bool              // Latest has succeeded
	numbers  []uint64          // of manifests that exist, ascending
	seal     []byte            // the last line of the newest manifest
	writing  chan struct{}     // closed when the current Append ends; nil if there is none
	coming   []byte            // the last line of the manifest being written
	appended uint64            // the number of successful appends
	term     uint64            // see Term
	minTerm  uint64            // for later manifests; above that of any write still in flight
	indexed  map[uint64]bool   // the manifests that lastUse covers
	lastUse  map[string]uint64 // by file, the newest manifest that names it
	doomed   map[string]bool   // files to delete unless a retained manifest lists them
}

// OpenLog returns the log below a prefix such as "jobs/ab12". It does no I/O.
func OpenLog(storage Storage, prefix string) *Log {
	return &Log{storage: storage, prefix: strings.TrimSuffix(prefix, "/") + "/", indexed: map[uint64]bool{}, lastUse: map[string]uint64{}}
}

// Name returns the full name of a job's file, such as a snapshot or base, below the log's prefix.
func (l *Log) Name(file string) string { return l.prefix + file }

// List returns the numbers of the valid manifests in ascending order, or ErrDamaged for a gap.
func (l *Log) List(ctx context.Context) ([]uint64, error) {
	found, err := l.look(ctx, l.prefix+manifestPrefix)
	return found.numbers, err
}

// maxLooks limits the retries of a listing that has a gap or whose newest manifest is gone. Every
// retry but one requires progress by a concurrent sweep.
const maxLooks = 64

// listing classifies the files below the prefix.
type listing struct {
	others  []string // files other than manifests
	numbers []uint64
	stale   []string // invalid manifests; see numbersOf
	term    uint64   // the highest term of the stale manifests
}

// look lists the files with a prefix. A listing is not atomic: during an earlier term's sweep, it
// may include a manifest and miss a later one, although both are deleted. So a gap is real only if
// two consecutive listings agree. Sweeps delete the oldest first, so the second would lack both.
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

// numbersOf parses manifest names. A writer takes a number only if it knows the previous one, so
// the manifests above a gap are the real log. Those below it are stale if they are from another
// term: a paused coordinator, or one that began its term from an outdated read, reused a swept
// number. A gap within one term is damage.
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

// Latest begins a term and returns the newest manifest, or nil if there is none. If that is
// unreadable, it returns an error with the file's name, and never falls back to an older one.
// Existing files that no retained manifest lists are marked for deletion.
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

// newest lists the prefix and reads the newest manifest. It retries if an earlier term has
// meanwhile swept that manifest, which means that newer ones exist.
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

// Term returns the highest term that Latest saw, even if stale, or that a retry of Append used. A
// new term must exceed it.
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

// Since returns the oldest manifest number in [from, below) that was written at or after a time. It
// returns below if there is none.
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

// Append commits m, whose number must follow the last one. It sets m.Format and may raise m.Term.
// ErrExists means that another coordinator took the number. After another storage error, m may or
// may not be committed. Both end the term, so that later calls fail. A manifest too large to read
// back is rejected without any effect.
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
	// An empty log may start above 1, because a job continues the numbering of its savepoint.
	if !opened || m.Number < next || next > 1 && m.Number != next {
		panic(fmt.Sprintf("checkpoint: append manifest %d, want %d after Latest (called: %v)", m.Number, next, opened))
	}
	written := make(chan struct{})
	defer close(written)
	l.mu.Lock()
	l.writing, l.coming = written, lastLine(b)
	l.mu.Unlock()
	stored, err := l.create(ctx, m, b)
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
	l.numbers, l.seal = append(l.numbers, m.Number), stored
	l.appended++
	l.index(m.Number, files)
	return nil
}

// create stores m, which b encodes, and returns the last line of the stored copy.
//
// A failed request may still arrive after a sweep has freed the name. If it equaled its retry, it would
// then satisfy the fence of a replaced leader, and leave a gap that looks like damage. So the copies and
// the later manifests all get different terms, as if the job had restarted in between. A successor may
// have one of these terms too, but never the same Claim.
func (l *Log) create(ctx context.Context, m *Manifest, b []byte) ([]byte, error) {
	terms := map[string]uint64{} // of the copies, by last line
	err := l.storage.Create(commitpath.Distinct.On(ctx), manifestName(l.prefix, m.Number), func(w io.Writer) error {
		if len(terms) > 0 {
			var err error
			if b, err = l.raiseTerm(m); err != nil {
				return err
			}
		}
		terms[string(lastLine(b))] = m.Term
		_, err := w.Write(b)
		return err
	})
	if err != nil || len(terms) <= 1 {
		return lastLine(b), err
	}
	_, seal, err := l.read(ctx, m.Number)
	if err != nil && !errors.Is(err, ErrNotExist) {
		return nil, err
	}
	term, own := terms[string(seal)]
	if !own {
		return nil, fmt.Errorf("%w: a newer leader has deleted this manifest", ErrExists)
	}
	m.Term = term
	return seal, nil
}

// raiseTerm encodes another copy of m, under a term that no later manifest will have.
func (l *Log) raiseTerm(m *Manifest) ([]byte, error) {
	m.Term++
	l.mu.Lock()
	l.term, l.minTerm = m.Term, m.Term+1
	l.mu.Unlock()
	return EncodeManifest(m)
}

// next returns the number of the next manifest. The caller holds the lock.
func (l *Log) next() uint64 {
	if n := len(l.numbers); n > 0 {
		return l.numbers[n-1] + 1
	}
	return 1
}

// follows checks that a manifest just written is the newest in the log. A paused coordinator can
// write a number that its successors have already used and swept. Sweeps delete the oldest first
// and keep the newest, so the predecessor is then missing, or replaced by another paused
// coordinator. seal is the predecessor's last line, with its checksum. If seal is nil, there was no
// predecessor, and follows looks for higher numbers instead.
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

// Verify checks the length and footer of every file of m, and with deep also all sections.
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

// Sync makes the visible log durable, including sweeps and an Append whose outcome was unknown.
func (l *Log) Sync(ctx context.Context) error {
	return l.storage.Sync(ctx, strings.TrimSuffix(l.prefix, "/"))
}
