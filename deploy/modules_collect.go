package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	// collectInterval is the time between two passes of a ModuleCollector.
	collectInterval = 10 * time.Minute
	// unusedAge is how long an unused module is kept. A client uploads it and deploys it in separate requests.
	unusedAge = time.Hour
	// leftoverDelay is the time from the start of a single server until it removes the modules that
	// earlier runs left unused. weir dev rarely runs for unusedAge.
	leftoverDelay = time.Minute
	// After an eviction, a collector pauses for evictPause, or evictFactor times as long as it took.
	evictPause, evictFactor = 200 * time.Millisecond, 10
	// shortPause is the time between two evictions on a short disk, unless a module is requested.
	shortPause = 10 * time.Second
)

// ModuleCollector deletes unused modules from the data directory and from a cluster's storage. Only
// the leading JobManager may run one.
//
// A module is deleted after it has been neither used nor requested for an hour, which protects an
// upload whose deployment is still to come. A new leader starts that hour again.
//
// It is evicted earlier, oldest first, if the unused modules of its namespace exceed Limit, or if the
// disk is short. An upload is never refused for its size on disk.
type ModuleCollector struct {
	Modules *Modules
	// InUse returns the digests to keep. After an error, the pass deletes nothing.
	InUse func(context.Context) (map[string]bool, error)
	// Users, if set, replaces InUse. It also lists the namespaces that use each digest.
	Users func(context.Context) (map[string][]string, error)
	// Limit is the bytes of unused uploads and their compiled code that each namespace keeps. The
	// default is 256 MiB.
	Limit    int64
	Compiled CompiledCode // may be nil
	Log      *slog.Logger
}

// Run collects until ctx ends.
func (c ModuleCollector) Run(ctx context.Context) error {
	c.Modules.mu.Lock()
	clear(c.Modules.unusedSince)
	clear(c.Modules.described) // another leader may have deleted them, so Describe must share them again
	c.Modules.mu.Unlock()
	delay, pass := collectInterval, c.collect
	if c.Modules.shared == nil {
		delay, pass = leftoverDelay, c.removeLeftovers
	}
	timer, limits := time.NewTimer(delay), &unusedLimit{ModuleCollector: c}
	defer timer.Stop()
	for ctx.Err() == nil {
		var err error
		select {
		case <-ctx.Done():
		case <-timer.C:
			err = errors.Join(pass(ctx), limits.apply(ctx, true))
			pass = c.collect
			timer.Reset(collectInterval)
		case <-c.Modules.changed:
			began := time.Now()
			err = limits.apply(ctx, false)
			backoff.Sleep(ctx, max(evictPause, evictFactor*time.Since(began)))
		}
		if err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot remove unused modules; retrying later", "err", err)
		}
	}
	return nil
}

// unusedLimit decides when to evict. Finding the modules in use reads every job, so it avoids that
// while the modules that were not in use at the last reading are within the limit.
type unusedLimit struct {
	ModuleCollector
	used  map[string][]string
	read  time.Time
	files int  // after the last eviction
	short bool // that was for a short disk
}

func (l *unusedLimit) apply(ctx context.Context, always bool) error {
	ctx, cancel := context.WithTimeout(ctx, collectInterval/2)
	defer cancel()
	files, err := l.moduleFiles()
	if err != nil {
		return err
	}
	defer l.Modules.noteUsage(files)
	var unused int64
	for digest, f := range files {
		if _, used := l.used[digest]; !used {
			unused += f.upload + f.compiled
		}
	}
	limit := cmp.Or(l.Limit, defaultUnusedBytes)
	due := always || unused > limit
	short := l.Modules.short.Swap(false)
	if short {
		limit, due = 0, always || !l.short || len(files) != l.files || time.Since(l.read) > shortPause
	}
	if !due {
		return nil
	}
	l.read, l.files, l.short = time.Now(), len(files), short
	if l.used, err = l.users(ctx); err != nil {
		return err
	}
	evicted, err := l.evict(ctx, files, l.used, l.read, limit)
	l.files -= evicted
	return err
}

func (c ModuleCollector) users(ctx context.Context) (map[string][]string, error) {
	if c.Users != nil {
		return c.Users(ctx)
	}
	keep, err := c.InUse(ctx)
	users := map[string][]string{}
	for digest, used := range keep {
		if used {
			users[digest] = nil
		}
	}
	return users, err
}

func (c ModuleCollector) inUse(ctx context.Context) (map[string]bool, error) {
	users, err := c.users(ctx)
	keep := map[string]bool{}
	for digest := range users {
		keep[digest] = true
	}
	return keep, err
}

// removeLeftovers deletes the unused modules that were last requested over an hour ago.
func (c ModuleCollector) removeLeftovers(ctx context.Context) error {
	keep, err := c.inUse(ctx)
	if err != nil {
		return err
	}
	return c.Modules.Sweep(keep, time.Now().Add(-unusedAge))
}

func (c ModuleCollector) collect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, collectInterval/2)
	defer cancel()
	stored, err := c.Modules.storedAnywhere(ctx)
	if err != nil {
		return err
	}
	keep, err := c.inUse(ctx)
	if err != nil {
		return err
	}
	for digest := range stored {
		removed, err := c.Modules.expire(ctx, digest, keep[digest])
		if err != nil {
			return fmt.Errorf("delete module %s: %w", digest, err)
		}
		if removed {
			c.Log.Info("removed an unused module", "digest", digest)
		}
	}
	return c.Modules.sweepMade(time.Now().Add(-unusedAge))
}

// storedAnywhere returns the digests in the directory and in the cluster's storage.
func (m *Modules) storedAnywhere(ctx context.Context) (map[string]bool, error) {
	stored, err := m.stored()
	if err != nil || m.shared == nil {
		return stored, err
	}
	names, err := m.shared.List(ctx, sharedModules)
	for _, name := range names {
		digest := digestPrefix + strings.TrimSuffix(strings.TrimPrefix(name, sharedModules), moduleSuffix)
		if validDigest(digest) {
			stored[digest] = true
		}
	}
	return stored, err
}

// expire deletes a module that has been unused for long enough. It holds the lock meanwhile, so a
// concurrent deployment either renews the module first or finds it missing.
func (m *Modules) expire(ctx context.Context, digest string, used bool) (removed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch since, marked := m.unusedSince[digest]; {
	case used:
		delete(m.unusedSince, digest)
		return false, nil
	case !marked:
		m.unusedSince[digest] = time.Now()
		return false, nil
	case time.Since(since) < unusedAge:
		return false, nil
	}
	err = m.remove(ctx, digest)
	return err == nil, err
}

// remove deletes a module everywhere. The caller holds mu.
func (m *Modules) remove(ctx context.Context, digest string) error {
	delete(m.described, digest)
	if m.shared != nil {
		if err := m.shared.Delete(ctx, sharedName(digest)); err != nil {
			return err
		}
	}
	delete(m.unusedSince, digest)
	if err := os.Remove(m.path(digest)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
