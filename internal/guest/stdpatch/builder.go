// Package stdpatch builds Go guests with a tested toolchain, and with a standard library that is
// faster in the sandbox and repeats its results when a workflow replays.
//
// It derives an overlay for go build from the installed source. Some patches replace slow code of
// the WASM port, and others pass work to package stdhost. The original code stays in the module as
// the fallback, so the module also runs on a host that declines every call.
package stdpatch

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/guest/gorelease"
)

// OptOut is the environment variable that disables the patches if its value is "stock".
const OptOut = "WEIR_GO_STDLIB"

// Builder runs the go command for a guest.
type Builder struct {
	// Notes say how the build differs from the usual one, and why.
	Notes []string
	// Untested says why the build uses a toolchain whose time and random numbers Weir cannot make
	// stable on replay, and what to do. It is nil if the user opted out of the patches.
	Untested error

	program, folder, overlay string
	environ                  []string
}

// New prepares builds in folder. If it cannot patch the toolchain, builds use the stock library.
func New(ctx context.Context, environ []string, folder string) *Builder {
	b := &Builder{program: "go", folder: folder, environ: append(slices.Clip(environ), "GOOS=wasip1", "GOARCH=wasm", "CGO_ENABLED=0")}
	t, err := b.inspect(ctx)
	if err != nil {
		return b // the build reports it
	}
	if !t.tested() {
		t, b.Untested = b.switchToolchain(ctx, t)
	}
	var library map[string]string
	switch {
	case slices.Contains(environ, OptOut+"=stock"):
		b.Untested = nil
	case b.Untested != nil:
		b.note("built without Weir's optimizations, so functions are several times slower: %v", b.Untested)
	default:
		library = b.patchLibrary(t)
	}
	if err := b.useOverlay(t, library, b.patchOldSDK(ctx, t)); err != nil {
		b.note("built with the stock standard library, so functions are slower, and time.Now and random numbers change when a workflow replays: %v", err)
	}
	return b
}

func (b *Builder) note(format string, args ...any) {
	b.Notes = append(b.Notes, fmt.Sprintf(format, args...))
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

// patchLibrary returns the changed files of the standard library, by their paths in GOROOT/src.
func (b *Builder) patchLibrary(t *toolchain) map[string]string {
	if setting := t.unusualSetting(); setting != "" {
		b.note("built without the faster standard library, because %s", setting)
		files, _ := t.patch(replayPatches) // checked by tested
		return files
	}
	files, skipped := t.patch(slices.Concat(speedPatches, replayPatches))
	if len(skipped) > 0 {
		b.note("these packages of %s differ from the source that Weir knows, and stay slower in the sandbox: %s",
			t.GOVERSION, strings.Join(skipped, ", "))
	}
	if gorelease.Of(t.GOVERSION) != "go1.26" {
		// Otherwise the compiler bypasses the patched allocator for small objects.
		b.environ = append(b.environ, "GOEXPERIMENT=nosizespecializedmalloc")
	}
	return files
}

// withoutHostJSON replaces the file that connects an SDK's package hostjson to the host.
const withoutHostJSON = `package hostjson

import "unsafe"

const inModule = true

func Available() bool { return false }

func hostDecode(unsafe.Pointer, *byte, int32, unsafe.Pointer) int32        { return -1 }
func hostEncode(unsafe.Pointer, int32, unsafe.Pointer, *byte, int32) int32 { return -1 }
`

// patchOldSDK keeps results right if the project has a copy of SDK 0.2.0 or 0.3.0. Those apply the
// JSON rules of Go 1.26 with every release, whereas later ones check the release themselves.
func (b *Builder) patchOldSDK(ctx context.Context, t *toolchain) map[string]string {
	if gorelease.Of(t.GOVERSION) == "go1.26" {
		return nil
	}
	out, err := b.Go(ctx, "list", "-find", "-f", "{{.Dir}}", "github.com/weir-run/weir/sdk/go/internal/hostjson").Output()
	file := filepath.Join(strings.TrimSpace(string(out)), "host_module.go")
	if err != nil || t.inModuleCache(file) {
		return nil // if the module is affected, its deployment warns
	}
	if text, _ := os.ReadFile(file); !strings.Contains(string(text), "func Available() bool { return true }") {
		return nil
	}
	b.note("the project's copy of the SDK is older than %s, so JSON is several times slower; run weir sdk update", t.GOVERSION)
	return map[string]string{file: withoutHostJSON}
}
