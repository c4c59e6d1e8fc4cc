// Package guest builds guest modules from Go source, for tests and for the programs that measure and prove.
//
// It hides how Go's own toolchain is told to make a module. Its invariant: a module is built by the toolchain that builds the
// caller, for the platform that Weir runs. It has the same standard library as with `weir build`.
package guest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/weir-run/weir/internal/guest/stdpatch"
)

// Command is the build of the package in directory source into a file, to be run where the caller sets its Dir, or here. What
// the caller appends to its Env counts. flags are those of go build.
func Command(ctx context.Context, into, source string, flags ...string) *exec.Cmd {
	return stdpatch.New(ctx, os.Environ(), "").Build(ctx, slices.Concat([]string{"-o", into}, flags, []string{source})...)
}

// Build runs Command here.
func Build(ctx context.Context, into, source string, flags ...string) error {
	if out, err := Command(ctx, into, source, flags...).CombinedOutput(); err != nil {
		return fmt.Errorf("build guest %s: %w: %s", source, err, out)
	}
	return nil
}
