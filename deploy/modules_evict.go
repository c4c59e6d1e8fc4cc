package deploy

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/turns"
)

const (
	// defaultUnusedBytes is the default of ModuleCollector.Limit.
	defaultUnusedBytes = 256 << 20
	// An upload awaits its deployment for awaitedAge after a request for it. A namespace keeps its newest
	// one, and recentBytes of those of the last recentAge, so that it can deploy a fix on a short disk.
	awaitedAge             = 10 * time.Minute
	recentAge, recentBytes = time.Minute, 16 << 20
	// unknownOwner has the modules that no namespace has requested since this process started.
	unknownOwner = "?"
)

// CompiledCode is the cache of what a process has compiled from modules.
type CompiledCode interface {
	// CacheSizes returns its bytes by digest.
	CacheSizes() map[string]int64
	// Evict removes all that was made of the unused digests, and what was made of the digests in users
	// for other namespaces than those listed.
	Evict(unused map[string]bool, users map[string][]string)
}

// claim says who has requested a module, and when. Modules.mu guards it.
type claim struct {
	owners   map[string]time.Time // by namespace, or by the list of an uploader's namespaces
	requests int                  // in progress
	ended    time.Time            // of the last request
}

// claimOf returns the claim on a module. The caller holds mu.
func (m *Modules) claimOf(digest string) *claim {
	if m.claims[digest] == nil {
		m.claims[digest] = &claim{owners: map[string]time.Time{}}
	}
	return m.claims[digest]
}

// hold charges a module to the namespace of a request, and protects it from eviction until that ends.
func (m *Modules) hold(ctx context.Context, digest string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, owner := m.claimOf(digest), turns.Namespace(ctx)
	c.requests++
	c.owners[owner] = time.Now()
	ctx, cancel := context.WithTimeout(ctx, unusedAge)
	context.AfterFunc(ctx, func() {
		cancel()
		m.mu.Lock()
		defer m.mu.Unlock()
		c.requests--
		c.ended, c.owners[owner] = time.Now(), time.Now()
		m.wakeCollector()
	})
}

// DiskShort makes the ModuleCollector evict unused modules soon. It does not block.
func (m *Modules) DiskShort() {
	m.short.Store(true)
	m.wakeCollector()
}

func (m *Modules) wakeCollector() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Usage returns the bytes of uploads and compiled code by namespace, as the ModuleCollector last saw them.
// A module counts for each namespace that has deployed it. The caller must not change the result.
func (m *Modules) Usage() map[string]int64 {
	if usage := m.usage.Load(); usage != nil {
		return *usage
	}
	return nil
}

func (m *Modules) noteUsage(files map[string]moduleFile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	usage := map[string]int64{}
	for digest, c := range m.claims {
		for owner := range c.owners {
			if owner != "" && !strings.ContainsAny(owner, ",*"+unknownOwner) { // it is one namespace
				usage[owner] += files[digest].upload + files[digest].compiled
			}
		}
	}
	m.usage.Store(&usage)
}

// moduleFile is a module in the directory.
type moduleFile struct {
	upload, compiled int64 // bytes
	modified         time.Time
}

func (c ModuleCollector) moduleFiles() (map[string]moduleFile, error) {
	stored, err := c.Modules.stored()
	var compiled map[string]int64
	if c.Compiled != nil {
		compiled = c.Compiled.CacheSizes()
	}
	files := map[string]moduleFile{}
	for digest := range stored {
		if info, err := os.Stat(c.Modules.path(digest)); err == nil { // otherwise it has just been removed
			files[digest] = moduleFile{info.Size(), compiled[digest], info.ModTime()}
		}
	}
	return files, err
}

// evict removes each namespace's oldest unused modules beyond limit, and updates the sizes in files.
// users must have been read after began, so a module that was requested since then may be in use without being listed.
func (c ModuleCollector) evict(ctx context.Context, files map[string]moduleFile, users map[string][]string, began time.Time, limit int64) (evicted int, err error) {
	m := c.Modules
	m.mu.Lock()
	defer m.mu.Unlock()
	busy := func(digest string) bool {
		return m.claims[digest].requests > 0 || !m.claims[digest].ended.Before(began)
	}
	byOwner, prepared := m.sortClaims(files, users)
	compiled := map[string]bool{} // unused modules that keep their compiled code
	for owner, digests := range byOwner {
		var total, uploads int64
		for i, digest := range digests {
			f, owners := files[digest], m.claims[digest].owners
			total, uploads = total+f.upload+f.compiled, uploads+f.upload
			age := time.Since(owners[owner])
			switch {
			case total <= limit || busy(digest) || age < awaitedAge && i == 0:
				compiled[digest] = true
			case age >= recentAge || uploads > max(limit, recentBytes):
				delete(owners, owner)
			}
		}
	}
	unused := map[string]bool{}
	for digest, f := range files {
		if _, used := users[digest]; used || compiled[digest] {
			continue
		}
		unused[digest], files[digest] = true, moduleFile{upload: f.upload}
		if len(m.claims[digest].owners) > 0 || err != nil {
			continue
		}
		if err = m.remove(ctx, digest); err != nil {
			err = fmt.Errorf("delete module %s: %w", digest, err)
			continue
		}
		evicted++
		c.Log.Info("evicted an unused module", "digest", digest)
	}
	if c.Compiled != nil {
		c.Compiled.Evict(unused, prepared)
	}
	return evicted, err
}

// sortClaims returns the unused modules of each owner, newest first, and the namespaces that use or await
// each of the others. It gives every file an owner. The caller holds mu.
func (m *Modules) sortClaims(files map[string]moduleFile, users map[string][]string) (byOwner, prepared map[string][]string) {
	maps.DeleteFunc(m.claims, func(digest string, c *claim) bool {
		_, stored := files[digest]
		return !stored && c.requests == 0 && time.Since(c.ended) > awaitedAge
	})
	byOwner, prepared = map[string][]string{}, map[string][]string{}
	for digest, f := range files {
		owners := m.claimOf(digest).owners
		namespaces, used := users[digest]
		for _, namespace := range namespaces {
			if _, known := owners[namespace]; !known {
				owners[namespace] = f.modified
			}
		}
		if len(owners) == 0 && !used {
			owners[unknownOwner] = f.modified
		}
		for owner, at := range owners {
			if !used {
				byOwner[owner] = append(byOwner[owner], digest)
			} else if slices.Contains(namespaces, owner) || time.Since(at) < awaitedAge {
				prepared[digest] = append(prepared[digest], owner)
			}
		}
	}
	for owner, digests := range byOwner {
		slices.SortFunc(digests, func(a, b string) int { return m.claims[b].owners[owner].Compare(m.claims[a].owners[owner]) })
	}
	return byOwner, prepared
}
