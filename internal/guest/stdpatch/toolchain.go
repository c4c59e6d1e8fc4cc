package stdpatch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/guest/gorelease"
)

// toolchain is a part of the output of go env.
type toolchain struct {
	GOROOT, GOVERSION, GOTOOLCHAIN, GOCACHE, GOMODCACHE, GOFLAGS, GOEXPERIMENT, GOFIPS140 string
}

// inspect returns the toolchain that the go command selects with additional settings.
func (b *Builder) inspect(ctx context.Context, settings ...string) (*toolchain, error) {
	command := b.Go(ctx, "env", "-json", "GOROOT", "GOVERSION", "GOTOOLCHAIN", "GOCACHE", "GOMODCACHE", "GOFLAGS", "GOEXPERIMENT", "GOFIPS140")
	command.Env = append(command.Env, settings...)
	out, err := command.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		text := strings.TrimSpace(string(exit.Stderr))
		err = errors.New(text[strings.LastIndexByte(text, '\n')+1:])
	}
	if err != nil {
		return nil, err
	}
	t := new(toolchain)
	return t, json.Unmarshal(out, t)
}

// switchToolchain has the go command find or download a tested toolchain, as far as GOTOOLCHAIN and
// go.mod allow. If that fails, it returns the installed one and the reason. tools/go-toolchain.sh
// does the same for make.
func (b *Builder) switchToolchain(ctx context.Context, installed *toolchain) (*toolchain, error) {
	want := gorelease.Nearest(installed.GOVERSION)
	untested := "Weir is not tested with " + installed.GOVERSION
	mode := installed.GOTOOLCHAIN[strings.IndexByte(installed.GOTOOLCHAIN, '+')+1:]
	if mode != "auto" && mode != "path" {
		return installed, fmt.Errorf("%s, and GOTOOLCHAIN=%s allows no other toolchain; set GOTOOLCHAIN=%s", untested, installed.GOTOOLCHAIN, want)
	}
	setting := "GOTOOLCHAIN=" + want + "+" + mode
	t, err := b.inspect(ctx, setting)
	if err != nil {
		return installed, fmt.Errorf("%s, and no other toolchain is available (%w); install %s from https://go.dev/dl", untested, err, want)
	}
	if !t.tested() {
		return installed, fmt.Errorf("%s, and the project requires a later toolchain than %s; lower the go and toolchain lines of go.mod or go.work", untested, want)
	}
	b.environ = append(b.environ, setting)
	b.note("built with %s, because %s", t.GOVERSION, untested)
	return t, nil
}

// tested reports whether the toolchain belongs to a tested release, and has the source that
// workflows rely on.
func (t *toolchain) tested() bool {
	_, skipped := t.patch(replayPatches)
	return gorelease.Tested(t.GOVERSION) && len(skipped) == 0
}

func (t *toolchain) patch(list []patch) (files map[string]string, skipped []string) {
	return patchAll(os.DirFS(filepath.Join(t.GOROOT, "src")), forRelease(list, gorelease.Of(t.GOVERSION)))
}

// unusualSetting describes a setting with which speedPatches are not tested, or returns "".
func (t *toolchain) unusualSetting() string {
	if t.GOEXPERIMENT != "" && t.GOEXPERIMENT != "nodwarf5" { // which some distributions set
		return "GOEXPERIMENT is " + t.GOEXPERIMENT
	}
	for _, flag := range []string{"-toolexec", "-gcflags", "-cover"} {
		if strings.Contains(t.GOFLAGS, flag) {
			return "GOFLAGS contains " + flag
		}
	}
	return ""
}

// inModuleCache reports whether the go command refuses an overlay for a path.
func (t *toolchain) inModuleCache(path string) bool {
	return t.GOMODCACHE != "" && strings.HasPrefix(path, filepath.Clean(t.GOMODCACHE)+string(filepath.Separator))
}
