package stdpatch

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// useOverlay makes builds use changed files. The paths of library are relative to GOROOT/src, and
// those of others are absolute.
func (b *Builder) useOverlay(t *toolchain, library, others map[string]string) (err error) {
	switch {
	case len(library)+len(others) == 0:
		return nil
	case t.GOFIPS140 != "" && t.GOFIPS140 != "off":
		return fmt.Errorf("GOFIPS140 is %s", t.GOFIPS140)
	case !filepath.IsAbs(t.GOCACHE):
		return fmt.Errorf("GOCACHE is %s", t.GOCACHE)
	case strings.Contains(t.GOFLAGS, "-overlay"):
		return errors.New("GOFLAGS contains -overlay")
	}
	dir := filepath.Join(t.GOCACHE, "weir-overlay")
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	root := t.GOROOT
	if t.inModuleCache(root) { // a downloaded toolchain is used through a link, and stays unchanged
		root = contentPath(dir, []byte(t.GOROOT))
		if err := os.Symlink(t.GOROOT, root); err != nil && !os.IsExist(err) {
			return err
		}
		b.program, b.environ = filepath.Join(root, "bin", "go"), append(b.environ, "GOROOT="+root, "GOTOOLCHAIN=local")
	}
	files := maps.Collect(maps.All(others))
	for name, text := range library {
		files[filepath.Join(root, "src", name)] = text
	}
	b.overlay, err = storeOverlay(dir, files)
	return err
}

// storeOverlay writes the files into dir, and returns the path of their list.
func storeOverlay(dir string, files map[string]string) (_ string, err error) {
	replace := map[string]string{}
	for name, text := range files {
		if replace[name], err = store(dir, []byte(text)); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	return store(dir, list)
}

func contentPath(dir string, content []byte) string {
	return filepath.Join(dir, fmt.Sprintf("%.16x", sha256.Sum256(content)))
}

// store writes a file atomically and names it by its content, so concurrent builds can share dir.
func store(dir string, content []byte) (string, error) {
	path := contentPath(dir, content)
	if old, err := os.ReadFile(path); err == nil && slices.Equal(old, content) {
		return path, nil
	}
	temp, err := os.MkdirTemp(dir, "temp-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(temp)
	if err := os.WriteFile(filepath.Join(temp, "file"), content, 0o666); err != nil {
		return "", err
	}
	return path, os.Rename(filepath.Join(temp, "file"), path)
}
