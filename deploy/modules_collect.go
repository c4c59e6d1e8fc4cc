package deploy

import (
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
)

// ModuleCollector deletes unused modules from the data directory and from a cluster's storage. Only
// the leading JobManager may run one.
//
// A module is deleted after it has been neither used nor requested for an hour, which protects an
// upload whose deployment is still to come. A new leader starts that hour again.
type ModuleCollector struct {
	Modules *Modules
	// InUse returns the digests to keep. After an error, the pass deletes nothing.
	InUse func(context.Context) (map[string]bool, error)
	Log   *slog.Logger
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
	for backoff.Sleep(ctx, delay) {
		if err := pass(ctx); err != nil && ctx.Err() == nil {
			c.Log.Warn("cannot remove unused modules; retrying later", "err", err)
		}
		delay, pass = collectInterval, c.collect
	}
	return nil
}

// removeLeftovers deletes the unused modules that were last requested over an hour ago.
func (c ModuleCollector) removeLeftovers(ctx context.Context) error {
	keep, err := c.InUse(ctx)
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
	keep, err := c.InUse(ctx)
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
	delete(m.described, digest)
	if m.shared != nil {
		if err := m.shared.Delete(ctx, sharedName(digest)); err != nil {
			return false, err
		}
	}
	delete(m.unusedSince, digest)
	if err := os.Remove(m.path(digest)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return true, nil
}
