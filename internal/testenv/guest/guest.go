// Package guest builds guest modules from Go source, for tests and for the programs that measure and prove.
//
// It hides how Go's own toolchain is told to make a module. Its invariant: a module is built by the toolchain that builds the
// caller, for the platform that Weir runs. It does not know what a user's `weir build` adds, which has no place in a figure.
package guest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// Command is the build of the package in directory source into a file, to be run where the caller sets its Dir, or here. What
// the caller appends to its Env counts. flags are those of go build.
func Command(ctx context.Context, into, source string, flags ...string) *exec.Cmd {
	args := append([]string{"build", "-buildmode=c-shared", "-o", into}, flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, source)...)
	cmd.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm", "CGO_ENABLED=0")
	return cmd
}

// Build runs Command here.
func Build(ctx context.Context, into, source string, flags ...string) error {
	if out, err := Command(ctx, into, source, flags...).CombinedOutput(); err != nil {
		return fmt.Errorf("build guest %s: %w: %s", source, err, out)
	}
	return nil
}
