// Package hostenv holds a working directory and environment variables as a value, so that tests can
// run several commands and servers in one process.
package hostenv

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/usererr"
)

// Env is the environment that a command runs in.
type Env struct {
	Dir  string
	Vars []string // NAME=value
}

// Lookup returns the value of an environment variable.
func (e Env) Lookup(name string) (string, bool) {
	for _, entry := range e.Vars {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

// Abs resolves path against the working directory.
func (e Env) Abs(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(e.Dir, path)
}

// Rel shortens path for display if it is inside the working directory.
func (e Env) Rel(path string) string {
	relative, err := filepath.Rel(e.Dir, path)
	if err != nil || strings.HasPrefix(relative, "..") {
		return path
	}
	return relative
}

// ReadFile reads a file, pipe or device, and fails as soon as it has seen more than limit bytes.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only
	data, err := io.ReadAll(io.LimitReader(f, limit+1))
	if int64(len(data)) > limit {
		return nil, usererr.New(fmt.Sprintf("%s is larger than the limit of %s", path, functions.FormatSize(limit)), "check that it is the right file")
	}
	return data, err
}

// Expand replaces ${env:NAME} and ${file:PATH} in ref.
func (e Env) Expand(ref string) (string, error) {
	return functions.ResolveSecret(ref, func(scheme, name string) (string, error) {
		if scheme != "env" {
			return functions.FromHost(e.Dir)(scheme, name)
		}
		value, ok := e.Lookup(name)
		if !ok {
			return "", fmt.Errorf("environment variable %s is not set", name)
		}
		return value, nil
	})
}
