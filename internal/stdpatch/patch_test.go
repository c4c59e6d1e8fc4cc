package stdpatch

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func goroot(t *testing.T) string {
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func TestPatchesApplyAndKeepLineNumbers(t *testing.T) {
	src := os.DirFS(filepath.Join(goroot(t), "src"))
	for _, p := range patches {
		files, err := p.apply(src)
		if err != nil {
			t.Errorf("%s: %v", p.pkg, err)
		}
		for name, text := range files {
			if old, err := fs.ReadFile(src, name); err == nil && strings.Count(string(old), "\n") != strings.Count(text, "\n") {
				t.Errorf("%s has a different number of lines", name)
			}
		}
	}
}

func TestChangedSourceIsNotPatched(t *testing.T) {
	const name = "sync/pool.go"
	text, err := os.ReadFile(filepath.Join(goroot(t), "src", name))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		after, insert string
		patched       bool
	}{
		{"func (p *Pool) Get() any {", " // a comment", true},
		{"func (p *Pool) Get() any {", " println()", false},
		{"type Pool struct {", " extra int", false},
	} {
		files, skipped := patchAll(fstest.MapFS{name: {Data: []byte(strings.Replace(string(text), c.after, c.after+c.insert, 1))}})
		if (files[name] != "") != c.patched || slices.Contains(skipped, "sync") == c.patched {
			t.Errorf("%+v: skipped %q", c, skipped)
		}
	}
}

func TestFallbackToTheStockLibrary(t *testing.T) {
	for setting, note := range map[string]string{
		OptOut + "=stock":           "",
		"GOEXPERIMENT=nogreenteagc": "GOEXPERIMENT is nogreenteagc",
		"GOFLAGS=-gcflags=all=-N":   "GOFLAGS contains -gcflags",
	} {
		b := New(t.Context(), append(os.Environ(), setting), "")
		if _, reason, _ := strings.Cut(b.Note, ": "); b.overlay != "" || reason != note {
			t.Errorf("%s: overlay %q, note %q", setting, b.overlay, b.Note)
		}
	}
	for _, version := range []string{"go1.27.0", "devel go1.26-abcdef", "go1.260"} {
		if err := (&toolchain{GOVERSION: version, GOCACHE: "/cache"}).check(); err == nil {
			t.Errorf("%s is accepted", version)
		}
	}
}

func TestToolchainInTheModuleCache(t *testing.T) {
	cache := t.TempDir()
	root := filepath.Join(cache, "toolchain")
	if err := os.Symlink(goroot(t), root); err != nil {
		t.Fatal(err)
	}
	b := New(t.Context(), append(os.Environ(), "GOMODCACHE="+cache, "GOROOT="+root, "GOCACHE="+t.TempDir()), t.TempDir())
	out, err := b.Go(t.Context(), "list", "-overlay="+b.overlay, "-f", "{{.GoFiles}}", "sync").CombinedOutput()
	if err != nil || b.Note != "" || !strings.Contains(string(out), "weir.go") {
		t.Errorf("note %q; go list: %s, %v", b.Note, out, err)
	}
}
