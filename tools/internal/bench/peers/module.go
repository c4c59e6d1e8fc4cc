package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/binary"
)

var errNoToolchain = errors.New("missing toolchain")

// bareModule is Weir with a guest that is built by `weir build` and deployed without a
// module.yaml, so that every setting has its default.
type bareModule struct {
	jsonEntry
	binary, file string
}

func (m *bareModule) prepare(ctx context.Context) (string, error) {
	if m.system == weirRust && !hasRust(ctx) {
		return "", fmt.Errorf("%w: install Rust with the %s target", errNoToolchain, rustTarget)
	}
	out, err := exec.CommandContext(ctx, m.binary, "build", m.source, "--file", m.file).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("weir build %s: %w: %s", m.source, err, out)
	}
	fmt.Printf("%s", out) // includes notes about slow types
	return "", nil
}

const rustTarget = "wasm32-unknown-unknown"

func hasRust(ctx context.Context) bool {
	dir, rustcErr := exec.CommandContext(ctx, "rustc", "--print", "target-libdir", "--target", rustTarget).Output()
	_, targetErr := os.Stat(strings.TrimSpace(string(dir)))
	_, cargoErr := exec.LookPath("cargo")
	return errors.Join(rustcErr, targetErr, cargoErr) == nil
}

func (m *bareModule) start(ctx context.Context, a assignment) (process, error) {
	file := filepath.Join(a.dir, a.id+".wasm") // the job is named after the file
	if err := os.Link(m.file, file); err != nil {
		return nil, err
	}
	return startWeir(ctx, a.dir, binary.Config{Path: m.binary, Kafka: a.brokers}, func(s *binary.Server) error {
		_, err := s.Command(ctx, a.dir, "deploy", file)
		return err
	})
}
