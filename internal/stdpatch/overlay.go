// Package stdpatch builds Go guests with a standard library that is faster in the sandbox.
//
// It derives an overlay for go build from the installed source. Some patches replace slow code of
// the WASM port, and others pass work to package stdhost. The original code stays in the module as
// the fallback, so the module also runs on a host that declines every call.
package stdpatch

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// OptOut is the environment variable that disables the patches if its value is "stock".
const OptOut = "WEIR_GO_STDLIB"

// release is the Go release that the patches were written for and tested with.
const release = "go1.26"

// Builder runs the go command for a guest.
type Builder struct {
	// Note says which patches are missing and why. It is empty if all apply, or the user opted out.
	Note string

	program, folder, overlay string
	environ                  []string
}

// toolchain is a part of the output of go env.
type toolchain struct {
	GOROOT, GOVERSION, GOCACHE, GOMODCACHE, GOFLAGS, GOEXPERIMENT, GOFIPS140 string
}

// New prepares builds in folder. If it cannot patch the toolchain, builds use the stock library.
func New(ctx context.Context, environ []string, folder string) *Builder {
	b := &Builder{program: "go", folder: folder, environ: append(slices.Clip(environ), "GOOS=wasip1", "GOARCH=wasm", "CGO_ENABLED=0")}
	if slices.Contains(environ, OptOut+"=stock") {
		return b
	}
	if err := b.prepare(ctx); err != nil {
		b.Note = "built with the stock standard library, which is slower in the sandbox: " + err.Error()
	}
	return b
}

// Go returns a go command for the guest platform.
func (b *Builder) Go(ctx context.Context, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, b.program, args...)
	command.Dir, command.Env = b.folder, slices.Clip(b.environ)
	return command
}

// Build returns the go build command for a module, with args appended.
func (b *Builder) Build(ctx context.Context, args ...string) *exec.Cmd {
	build := []string{"build", "-buildmode=c-shared"}
	if b.overlay != "" {
		build = append(build, "-overlay="+b.overlay)
	}
	return b.Go(ctx, append(build, args...)...)
}

func (b *Builder) prepare(ctx context.Context) error {
	var t toolchain
	out, err := b.Go(ctx, "env", "-json", "GOROOT", "GOVERSION", "GOCACHE", "GOMODCACHE", "GOFLAGS", "GOEXPERIMENT", "GOFIPS140").Output()
	if err == nil {
		err = json.Unmarshal(out, &t)
	}
	if err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	if err := t.check(); err != nil {
		return err
	}
	files, skipped := patchAll(os.DirFS(filepath.Join(t.GOROOT, "src")))
	if len(skipped) > 0 {
		b.Note = fmt.Sprintf("these packages of %s differ from the source that Weir knows, and stay slower in the sandbox: %s",
			t.GOVERSION, strings.Join(skipped, ", "))
	}
	// The go command accepts no overlay for paths in the module cache, which is where it keeps
	// downloaded toolchains. Such a toolchain is used through a symbolic link, and stays unchanged.
	linked := t.GOMODCACHE != "" && strings.HasPrefix(t.GOROOT, filepath.Clean(t.GOMODCACHE)+string(filepath.Separator))
	dir := filepath.Join(t.GOCACHE, "weir-overlay")
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	root := t.GOROOT
	if linked {
		root = contentPath(dir, []byte(t.GOROOT))
		if err := os.Symlink(t.GOROOT, root); err != nil && !os.IsExist(err) {
			return err
		}
	}
	if b.overlay, err = storeOverlay(dir, root, files); err == nil && linked {
		b.program, b.environ = filepath.Join(root, "bin", "go"), append(b.environ, "GOROOT="+root, "GOTOOLCHAIN=local")
	}
	return err
}

// check returns why the patches cannot be used with a toolchain and its settings.
func (t *toolchain) check() error {
	name, _, _ := strings.Cut(t.GOVERSION, " ")
	switch {
	case version.Lang(name) != release:
		return fmt.Errorf("the toolchain is %s, and Weir has patches for %s", t.GOVERSION, release)
	case t.GOEXPERIMENT != "" && t.GOEXPERIMENT != "nodwarf5": // which some distributions set
		return fmt.Errorf("GOEXPERIMENT is %s", t.GOEXPERIMENT)
	case t.GOFIPS140 != "" && t.GOFIPS140 != "off":
		return fmt.Errorf("GOFIPS140 is %s", t.GOFIPS140)
	case !filepath.IsAbs(t.GOCACHE):
		return fmt.Errorf("GOCACHE is %s", t.GOCACHE)
	}
	for _, flag := range []string{"-overlay", "-toolexec", "-gcflags", "-cover"} {
		if strings.Contains(t.GOFLAGS, flag) {
			return fmt.Errorf("GOFLAGS contains %s", flag)
		}
	}
	return nil
}

// storeOverlay writes the files into dir, and returns the path of their list.
func storeOverlay(dir, root string, files map[string]string) (_ string, err error) {
	replace := map[string]string{}
	for name, text := range files {
		if replace[filepath.Join(root, "src", name)], err = store(dir, []byte(text)); err != nil {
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
