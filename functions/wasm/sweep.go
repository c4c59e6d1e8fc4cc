package wasm

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"
)

// Sweep removes from the cache what was made before the given time and is of no stored module, of another release or for another
// processor. stored has digests. Modules that are loaded go on; one that is being loaded may have to be compiled again. What
// cannot be removed is told in the log, and a later sweep tries again.
func (e *Engine) Sweep(stored map[string]bool, before time.Time) {
	if err := e.sweep(stored, before); err != nil {
		e.cfg.Log.Warn("cannot clean up the module cache", "err", err)
	}
}

func (e *Engine) sweep(stored map[string]bool, before time.Time) error {
	prepared, err := os.ReadDir(e.path(preparedDir))
	if err != nil {
		return err
	}
	var errs []error
	needed := map[string]bool{} // names of code directories
	for _, entry := range prepared {
		path := e.path(preparedDir, entry.Name())
		hexDigits, _, _ := strings.Cut(entry.Name(), "-")
		if digest := "sha256:" + hexDigits; !stored[digest] || path != e.preparedPath(digest) {
			removed, err := removeOld(path, before)
			errs = append(errs, err)
			if removed {
				continue
			}
		}
		needed[e.codes.entryName(codeOf(path))] = true
	}
	code, err := os.ReadDir(e.path(codeDir))
	errs = append(errs, err)
	for _, entry := range code {
		if !needed[entry.Name()] {
			_, err := removeOld(e.path(codeDir, entry.Name()), before)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// removeOld removes a file or directory that was written before the given time.
func removeOld(path string, before time.Time) (removed bool, err error) {
	stat, err := os.Stat(path)
	if err == nil && stat.ModTime().Before(before) {
		err = os.RemoveAll(path)
		removed = err == nil
	}
	if errors.Is(err, fs.ErrNotExist) { // a module that does not load is removed at any time
		return true, nil
	}
	return removed, err
}

// codeOf is the key of the code that a prepared module names. One that cannot be read is made again when it is needed, and its code
// with it.
func codeOf(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() // it was only read
	var meta preparedMeta
	if info, err := f.Stat(); err == nil {
		_, _ = readMeta(f, info.Size(), &meta)
	}
	return meta.Code
}
