//go:build e2e

package trouble

import (
	"context"

	"github.com/weir-run/weir/internal/testenv/guest"
)

// build compiles the counter example for a job of these tests.
func build(ctx context.Context, root, into string) (string, error) {
	cmd := guest.Command(ctx, into, "./examples/counter", "-ldflags=-s -w")
	cmd.Dir = root
	output, err := cmd.CombinedOutput()
	return string(output), err
}
