package guesttest

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
)

// MainOfServers is Main for tests that start many servers, which then compile each module only
// once. Tests of the compiler must use Main.
//
// Servers cannot share a cache directory, because each sweeps its own. So the compiler child keeps
// a copy of its results. The copies are beside the test binary, because a child gets no environment.
func MainOfServers(m *testing.M) {
	self, err := os.Executable()
	exitOn(err)
	info, err := os.Stat(self)
	exitOn(err)
	cache := fmt.Sprintf("%s.compiled-%d", self, info.ModTime().UnixNano())
	if isCompiler() {
		module, err := io.ReadAll(os.Stdin)
		exitOn(err)
		code, err := compileOnce(cache, os.Args[2:], module, os.Stdout)
		exitOn(err)
		os.Exit(code)
	}
	code := runTests(m)
	_ = os.RemoveAll(cache) // go test removes the whole directory anyway
	os.Exit(code)
}

// compileOnce is wasm.RunCompiler with a cache of successful results. Limits are part of the key,
// so that a test of a limit sees the real compiler.
func compileOnce(cache string, args []string, module []byte, stdout io.Writer) (code int, err error) {
	into := args[0]
	entry := filepath.Join(cache, fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %s", args[1:], os.Environ(), module))))
	if verdict, err := os.ReadFile(filepath.Join(entry, "verdict")); err == nil {
		_, err = stdout.Write(verdict)
		return 0, errors.Join(err, copyPrivate(into, filepath.Join(entry, "results")))
	}
	var verdict bytes.Buffer
	if code = wasm.RunCompiler(args, bytes.NewReader(module), io.MultiWriter(stdout, &verdict)); code != 0 {
		return code, nil
	}
	temp := fmt.Sprint(entry, ".", os.Getpid())
	if copyPrivate(filepath.Join(temp, "results"), into) == nil && os.WriteFile(filepath.Join(temp, "verdict"), verdict.Bytes(), 0o600) == nil {
		_ = os.Rename(temp, entry) // fails if another child was faster
	}
	return 0, nil
}

// copyPrivate copies a directory. Only the owner can write to the copy, as the engine requires.
func copyPrivate(to, from string) error {
	syscall.Umask(0o077)
	return os.CopyFS(to, os.DirFS(from))
}
