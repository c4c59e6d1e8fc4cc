package project

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/weir-run/weir/internal/command/usererr"
	rustsdk "github.com/weir-run/weir/sdk/rust"
)

const (
	rustTarget    = "wasm32-unknown-unknown"
	addRustTarget = "rustup target add " + rustTarget
	installRust   = "install Rust: curl --proto '=https' -sSf https://sh.rustup.rs | sh -s -- --target " + rustTarget
)

var rust = language{
	name: "rust", marker: "Cargo.toml", sdkName: "weir-sdk", generated: "target",
	copySDK: func(folder string) error { return os.CopyFS(folder, rustsdk.Source()) },
	build:   withoutWarning(buildRust),
}

func buildRust(ctx context.Context, environ []string, folder, file string) error {
	var messages bytes.Buffer
	cargo := exec.CommandContext(ctx, "cargo", "build", "--quiet", "--release", "--lib", "--target", rustTarget,
		"--color=never", "--message-format=json-render-diagnostics")
	cargo.Dir, cargo.Env, cargo.Stdout = folder, environ, &messages
	err := runCompiler(ctx, cargo, installRust, "if rustup is installed, add ~/.cargo/bin to PATH and run: "+addRustTarget)
	if failure, ok := errors.AsType[*usererr.Error](err); ok && strings.Contains(strings.Join(failure.Hints, " "), "target may not be installed") {
		return usererr.New("the Rust target "+rustTarget+" is not installed", "install it: "+addRustTarget)
	}
	if err != nil {
		return err
	}
	artifact := cargoModule(messages.Bytes())
	if artifact == "" {
		return usererr.New("cargo built no WASM module in "+folder, `add crate-type = ["cdylib"] to the [lib] section of Cargo.toml`)
	}
	module, err := os.ReadFile(artifact)
	if err != nil {
		return err
	}
	if !bytes.Contains(module, []byte("\x0b_initialize\x00")) { // the entry in the export section
		return usererr.New("the crate in "+folder+" exports no functions", "add weir::export!(register); to src/lib.rs")
	}
	return os.WriteFile(file, module, 0o644)
}

// cargoModule returns the last module in cargo's messages. Its path depends on the workspace and
// on cargo's configuration.
func cargoModule(messages []byte) (path string) {
	for line := range bytes.Lines(messages) {
		var message struct{ Filenames []string }
		if json.Unmarshal(line, &message) != nil {
			continue // a procedural macro printed it
		}
		if i := slices.IndexFunc(message.Filenames, IsModule); i >= 0 {
			path = message.Filenames[i]
		}
	}
	return path
}
