package wasm

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/guest/worker"
)

// newCodeAge is how long code may exist before the prepared module that needs it.
const newCodeAge = time.Minute

// cacheEntry is the file of a prepared module.
type cacheEntry struct {
	name, digest string
	code         string // the name of its code's directory
}

// cacheEntries lists the prepared modules. It omits what it cannot read, which Sweep reports.
func (e *Engine) cacheEntries() (all []cacheEntry) {
	files, _ := os.ReadDir(e.path(preparedDir))
	for _, f := range files {
		hexDigits, _, _ := strings.Cut(f.Name(), "-")
		all = append(all, cacheEntry{f.Name(), "sha256:" + hexDigits, e.codes.entryName(codeOf(e.path(preparedDir, f.Name())))})
	}
	return all
}

// CacheSizes returns the bytes in the cache directory by module digest. Modules that share code
// count equal parts of it.
func (e *Engine) CacheSizes() map[string]int64 {
	sizes, sharers := map[string]int64{}, map[string][]string{}
	for _, entry := range e.cacheEntries() {
		sizes[entry.digest] += treeBytes(e.path(preparedDir, entry.name))
		sharers[entry.code] = append(sharers[entry.code], entry.digest)
	}
	for code, digests := range sharers {
		part := treeBytes(e.path(codeDir, code)) / int64(len(digests))
		for _, digest := range digests {
			sizes[digest] += part
		}
	}
	return sizes
}

func treeBytes(root string) (bytes int64) {
	_ = filepath.WalkDir(root, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			if info, err := entry.Info(); err == nil { // files come and go
				bytes += info.Size()
			}
		}
		return nil
	})
	return bytes
}

// Evict removes the prepared modules of the digests in unused, and the code that nothing needs any
// more. Of a digest in users, it removes those that were prepared for other namespaces, except the
// last one, which holds the code. Loaded modules keep running. Failures are logged.
func (e *Engine) Evict(unused map[string]bool, users map[string][]string) {
	entries, left := e.cacheEntries(), map[string]int{}
	for _, entry := range entries {
		left[entry.digest]++
	}
	var errs []error
	needed, released := map[string]bool{}, map[string]bool{}
	for _, entry := range entries {
		namespaces, listed := users[entry.digest]
		foreign := listed && e.confined && left[entry.digest] > 1 && !slices.ContainsFunc(namespaces, func(name string) bool {
			return strings.HasSuffix(entry.name, (&tenant{config: worker.Config{Namespace: name}}).suffix())
		})
		if !unused[entry.digest] && !foreign {
			needed[entry.code] = true
			continue
		}
		left[entry.digest]--
		released[entry.code] = true
		errs = append(errs, os.RemoveAll(e.path(preparedDir, entry.name)))
	}
	directories, _ := os.ReadDir(e.path(codeDir)) // as in cacheEntries
	for _, dir := range directories {
		info, err := dir.Info()
		if err == nil && !needed[dir.Name()] && (released[dir.Name()] || time.Since(info.ModTime()) > newCodeAge) {
			errs = append(errs, e.codes.remove(dir.Name()))
		}
	}
	if err := errors.Join(errs...); err != nil {
		e.cfg.Log.Warn("cannot evict compiled modules", "err", err)
	}
}

// remove deletes the directory of code, unless that has a user.
func (c *codeCache) remove(name string) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hexDigits, _, _ := strings.Cut(name, "-")
	if found := c.byKey["sha256:"+hexDigits]; found != nil && c.entryName(found.key) == name {
		if found.users > 0 {
			return nil
		}
		c.unlist(found)
		delete(c.byKey, found.key)
		err = found.program.close()
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(c.dir, name)))
}
