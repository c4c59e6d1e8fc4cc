package wasm

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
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
	needed := map[string]bool{} // files of code: modules that differ in what is not run share one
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
		needed[codeOf(path)] = true
	}
	code, err := fs.Glob(os.DirFS(e.path(codeDir)), "*/*")
	errs = append(errs, err)
	for _, name := range code {
		if !needed[filepath.FromSlash(name)] {
			_, err := removeOld(e.path(codeDir, name), before)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// removeOld removes a file that was written before the given time.
func removeOld(path string, before time.Time) (removed bool, err error) {
	stat, err := os.Stat(path)
	if err == nil && stat.ModTime().Before(before) {
		err = os.Remove(path)
		removed = err == nil
	}
	if errors.Is(err, fs.ErrNotExist) { // a module that does not load is removed at any time
		return true, nil
	}
	return removed, err
}

// codeOf is the file of code that a prepared module names. One that cannot be read is made again when it is needed, and its code
// with it.
func codeOf(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() // it was only read
	var meta preparedMeta
	if _, err := f.Seek(preparedHeader, io.SeekStart); err != nil || json.NewDecoder(f).Decode(&meta) != nil {
		return ""
	}
	return meta.CodeFile
}
