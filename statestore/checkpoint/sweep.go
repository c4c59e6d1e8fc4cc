package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Reclaim marks the files that left selects for later sweeps. It is for files of failed epochs,
// compactions and attempts, which no manifest may ever have listed. A file that a future manifest
// could list must be excluded by left, or by Sweep's inUse.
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

// Sweep deletes the manifests before oldest, then the files that only those listed, leftovers of
// earlier terms, and files marked by Reclaim. It never deletes a file that a retained manifest
// lists or that inUse reports, such as those of the current epoch, a running compaction or a
// savepoint. If a retained manifest is unreadable, it deletes nothing. Only one Sweep may run at a
// time. Append may run concurrently: files too new for inUse are listed by retained manifests.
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
	// Sync first, so that a power loss cannot bring back a manifest without its files.
	if err := l.Sync(ctx); err != nil {
		return fmt.Errorf("sweep manifest log: %w", err)
	}
	if err := l.deleteUnused(ctx, func(name string) bool { return named[name] || inUse(name) }); err != nil {
		return fmt.Errorf("sweep manifest log: %w", err)
	}
	return nil
}

// index records the files of a manifest. The caller holds the lock.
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

// Names reports whether a retained manifest lists a file with prefix, and whether the log is empty.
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
	if errors.Is(err, ErrNotExist) { // swept concurrently; the next call skips it
		return true, false, nil
	}
	return false, len(kept) == 0, err
}

// forget removes a deleted manifest from the index, and marks its unshared files for deletion.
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

// isDoomed rechecks a file, because a manifest appended meanwhile may list it.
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
