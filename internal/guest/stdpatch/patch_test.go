package stdpatch

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/weir-run/weir/internal/guest/gorelease"
)

func goroot(t *testing.T) string {
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

// changes compares the code that a patch relies on with that of the toolchain in PREVIOUS_GOROOT,
// which make test-go sets.
func changes(t *testing.T, p *patch, src fs.FS) []byte {
	previous := os.Getenv("PREVIOUS_GOROOT")
	if previous == "" {
		return nil
	}
	diff := exec.CommandContext(t.Context(), "diff", "-u", "previous", "new")
	diff.Dir = t.TempDir()
	for name, src := range map[string]fs.FS{"previous": os.DirFS(filepath.Join(previous, "src")), "new": src} {
		_, code, _ := p.read(src)
		if err := os.WriteFile(filepath.Join(diff.Dir, name), []byte(strings.Join(code, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	out, _ := diff.CombinedOutput() // it fails if the files differ
	return out
}

func TestPatchesApplyAndKeepLineNumbers(t *testing.T) {
	src := os.DirFS(filepath.Join(goroot(t), "src"))
	for _, p := range forRelease(slices.Concat(speedPatches, replayPatches), gorelease.Of(runtime.Version())) {
		files, err := p.apply(src)
		if err != nil {
			t.Errorf("%s: %v\n%s", p.pkg, err, changes(t, &p, src))
		}
		for name, text := range files {
			if old, err := fs.ReadFile(src, name); err == nil && strings.Count(string(old), "\n") != strings.Count(text, "\n") {
				t.Errorf("%s has a different number of lines", name)
			}
		}
	}
}

func TestChangedSourceIsNotPatched(t *testing.T) {
	const name = "encoding/base64/base64.go"
	text, err := os.ReadFile(filepath.Join(goroot(t), "src", name))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		after, insert string
		patched       bool
	}{
		{"func (enc *Encoding) Encode(dst, src []byte) {", " // a comment", true},
		{"func (enc *Encoding) Encode(dst, src []byte) {", " println()", false},
		{"type Encoding struct {", " extra int", false},
	} {
		files, skipped := patchAll(fstest.MapFS{name: {Data: []byte(strings.Replace(string(text), c.after, c.after+c.insert, 1))}}, speedPatches)
		if (files[name] != "") != c.patched || slices.Contains(skipped, "encoding/base64") == c.patched {
			t.Errorf("%+v: skipped %q", c, skipped)
		}
	}
}

func TestSettingsThatLimitThePatches(t *testing.T) {
	for setting, want := range map[string]struct{ note, patched string }{
		OptOut + "=stock":           {},
		"GOEXPERIMENT=nogreenteagc": {"GOEXPERIMENT is nogreenteagc", "time"},
		"GOFLAGS=-gcflags=all=-N":   {"GOFLAGS contains -gcflags", "time"},
		"GOFIPS140=latest":          {"when a workflow replays: GOFIPS140 is latest", ""},
	} {
		b := New(t.Context(), append(os.Environ(), setting), "")
		out, err := b.Go(t.Context(), "list", "-overlay="+b.overlay, "-f", `{{range .GoFiles}}{{if eq . "weir.go"}}{{$.Name}}{{end}}{{end}}`, "regexp", "time").Output()
		note := strings.Join(b.Notes, "")
		if err != nil || strings.TrimSpace(string(out)) != want.patched || !strings.HasSuffix(note, want.note) || want.note == "" && note != "" {
			t.Errorf("%s: patched %q, note %q, %v", setting, out, note, err)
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
	out, err := b.Go(t.Context(), "list", "-overlay="+b.overlay, "-f", "{{.GoFiles}}", "encoding/base64").CombinedOutput()
	if err != nil || b.Notes != nil || !strings.Contains(string(out), "weir.go") {
		t.Errorf("note %q; go list: %s, %v", b.Notes, out, err)
	}
}
