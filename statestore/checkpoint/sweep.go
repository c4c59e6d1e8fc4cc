package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Reclaim gives the files of this log that left picks to the following sweeps: those that no manifest may ever have named, as the epoch,
// the fold or the attempt that made them has failed. What a manifest may yet name is for left to spare, or for inUse of Sweep.
func (l *Log) Reclaim(ctx context.Context, left func(name string) bool) error {
	names, err := l.storage.List(ctx, l.prefix)
	if err != nil {
		return fmt.Errorf("manifest log %s: %w", l.prefix, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range names {
		if left(name) {
			l.doomed[name] = true
		}
	}
	return nil
}

// Sweep deletes the manifests before the oldest that is to stay, then every file that only deleted manifests named, what earlier
// terms left over, and what Reclaim was given. It never deletes what a kept manifest names, nor what inUse says is needed: files of
// the epoch in progress, of a fold that runs, of savepoints. When a kept manifest cannot be read nothing is deleted. One Sweep runs
// at a time; Append may run beside it. What inUse does not know of, because it came later, is in manifests that stay.
func (l *Log) Sweep(ctx context.Context, oldest uint64, inUse func(name string) bool) error {
	l.mu.Lock()
	ended, cut := l.ended, 0
	for cut < len(l.numbers) && l.numbers[cut] < oldest {
		cut++
	}
	if cut > 0 && cut == len(l.numbers) {
		panic(fmt.Sprintf("checkpoint: sweep would keep no manifest: the last is %d, and the oldest to stay %d", l.numbers[cut-1], oldest))
	}
	if !l.opened {
		ended = errors.New("no term")
	}
	drop := append([]uint64(nil), l.numbers[:cut]...)
	kept := append([]uint64(nil), l.numbers[cut:]...)
	l.mu.Unlock()
	if ended != nil {
		return fmt.Errorf("sweep manifest log: the term has ended: %w", ended)
	}
	named, err := l.named(ctx, kept)
	if err != nil {
		return fmt.Errorf("sweep manifest log: %w", err)
	}
	if err := l.deleteManifests(ctx, drop); err != nil {
		return fmt.Errorf("sweep manifest log: %w", err)
	}
	// A manifest that a power loss brings back has to find its files.
	if err := l.Sync(ctx); err != nil {
		return fmt.Errorf("sweep manifest log: %w", err)
	}
	if err := l.deleteUnused(ctx, func(name string) bool { return named[name] || inUse(name) }); err != nil {
		return fmt.Errorf("sweep manifest log: %w", err)
	}
	return nil
}

// index notes the files of a manifest. The caller holds the lock.
func (l *Log) index(number uint64, files []FileRef) {
	l.indexed[number] = true
	for _, ref := range files {
		l.lastUse[ref.Name] = max(l.lastUse[ref.Name], number)
	}
}

// named returns the files of the kept manifests and of any newer ones. It reads those of earlier terms once.
func (l *Log) named(ctx context.Context, kept []uint64) (map[string]bool, error) {
	err := concurrently(len(kept), maxRequests, func(i int) error {
		l.mu.Lock()
		known := l.indexed[kept[i]]
		l.mu.Unlock()
		if known {
			return nil
		}
		m, err := l.Get(ctx, kept[i])
		if err != nil {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.index(m.Number, m.Files())
		return nil
	})
	if err != nil || len(kept) == 0 {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	named := map[string]bool{}
	for name, last := range l.lastUse {
		if last >= kept[0] {
			named[name] = true
		}
	}
	return named, nil
}

// Names says whether a manifest that is kept names a file with a prefix; empty that there is none yet.
func (l *Log) Names(ctx context.Context, prefix string) (names, empty bool, err error) {
	l.mu.Lock()
	kept := slices.Clone(l.numbers)
	l.mu.Unlock()
	named, err := l.named(ctx, kept)
	for name := range named {
		if strings.HasPrefix(name, prefix) {
			return true, false, nil
		}
	}
	if errors.Is(err, ErrNotExist) { // swept meanwhile; the next time it is not looked for
		return true, false, nil
	}
	return false, len(kept) == 0, err
}

// forget removes a manifest that is deleted; its files wait to be deleted too.
func (l *Log) forget(number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, last := range l.lastUse {
		if last > number {
			continue
		}
		delete(l.lastUse, name)
		if strings.HasPrefix(name, l.prefix) {
			l.doomed[name] = true
		}
	}
	delete(l.indexed, number)
	l.numbers = l.numbers[1:]
}

func (l *Log) leftover() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	names := make([]string, 0, len(l.doomed))
	for name := range l.doomed {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// isDoomed looks again, as a manifest may have been appended meanwhile.
func (l *Log) isDoomed(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.doomed[name]
}

func (l *Log) spare(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.doomed, name)
}
