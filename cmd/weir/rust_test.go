//go:build rust

package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestRustConformance(t *testing.T) { testConformance(t, "rust", "src/lib.rs") }

func TestRustHTTPConformance(t *testing.T) { testHTTPConformance(t, "rust", "src/lib.rs") }

func TestRustEventTimeConformance(t *testing.T) { testEventTimeConformance(t, "rust", "src/lib.rs") }

func TestRustOrderedConformance(t *testing.T) { testOrderedConformance(t, "rust", "src/lib.rs") }

func TestRustProject(t *testing.T) {
	a := newApp(t, "rust")
	cargoTest := func(want string) {
		t.Helper()
		cargo := exec.CommandContext(t.Context(), "cargo", "test")
		cargo.Dir, cargo.Env = a.dir, append(cargo.Environ(), asWeir(t))
		if output, err := cargo.CombinedOutput(); err != nil || !strings.Contains(string(output), want) {
			t.Fatalf("cargo test: %v\n%s", err, output)
		}
	}
	cargoTest("2 passed")
	a.startDev(t)
	a.want(t, "3", "invoke", "example/app", "ann", "3")

	source := string(readFile(t, filepath.Join(a.dir, "src/lib.rs")))
	write(t, a.dir, "src/lib.rs", strings.Replace(source, "+ add", "+ 100 / add", 1))
	a.await(t, "reloaded")
	wantParts(t, a.fails(t, "invoke", "example/app", "ann", "0"), "panic: attempt to divide by zero (src/lib.rs:9)")
	a.want(t, "53", "invoke", "example/app", "ann", "2")
	a.dev.end()

	write(t, a.dir, "src/lib.rs", strings.Replace(source, "+ add", "+ typo", 1))
	wantParts(t, a.fails(t, "build"), "app does not compile", "src/lib.rs:9", "`typo`")
	write(t, a.dir, "src/lib.rs", strings.Replace(source, "weir::export!(register);", "", 1))
	wantParts(t, a.fails(t, "build"), "add weir::export!(register);")

	var guide string
	for _, block := range regexp.MustCompile("(?s)```rust\n(.*?)```").FindAllSubmatch(readFile(t, "../../docs/rust.md"), -1) {
		guide += string(block[1])
	}
	write(t, a.dir, "src/lib.rs", guide)
	cargoTest("2 passed")

	t.Setenv("CARGO_TARGET_DIR", t.TempDir())
	t.Setenv("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS", "--sysroot="+t.TempDir())
	wantParts(t, a.fails(t, "build"), "install it: rustup target add wasm32-unknown-unknown")
}
