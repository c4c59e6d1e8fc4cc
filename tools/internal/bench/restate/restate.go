// Package restate fetches the Restate server and builds its counter.
//
// npm brings the server, without install scripts, one of which reports statistics; cargo builds the counter. Both lock what
// they bring, and it is kept for each text of the lock files in bench/peers/restate.
package restate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Programs holds the paths of the two programs.
type Programs struct {
	Cache           string // shared by all runs of a machine
	Server, Counter string
}

// Prepare sets Server and Counter, and returns the server's version.
func (r *Programs) Prepare(ctx context.Context) (string, error) {
	const source = "bench/peers/restate"
	if err := r.fetch(ctx, source); err != nil {
		return "", fmt.Errorf("fetch restate: %w", err)
	}
	if err := r.build(ctx, source); err != nil {
		return "", fmt.Errorf("build the counter of restate: %w", err)
	}
	var manifest struct{ Version string } // the server itself must not run outside its namespace
	text, err := os.ReadFile(filepath.Join(r.Server, "..", "..", "package.json"))
	if err := errors.Join(err, json.Unmarshal(text, &manifest)); err != nil {
		return "", fmt.Errorf("read the version of restate: %w", err)
	}
	return manifest.Version, nil
}

// fetch brings the server into the cache, whole or not at all.
func (r *Programs) fetch(ctx context.Context, source string) error {
	kept, err := r.place("restate-server", filepath.Join(source, "package-lock.json"))
	if err != nil {
		return err
	}
	if _, err := os.Stat(kept); err != nil {
		half, err := os.MkdirTemp(r.Cache, "fetch-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(half) // what is left of it does no harm
		for _, name := range []string{"package.json", "package-lock.json"} {
			text, err := os.ReadFile(filepath.Join(source, name))
			if err = errors.Join(err, os.WriteFile(filepath.Join(half, name), text, 0o644)); err != nil {
				return err
			}
		}
		npm := exec.CommandContext(ctx, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix", half)
		if out, err := npm.CombinedOutput(); err != nil {
			return fmt.Errorf("npm: %w: %s", err, out)
		}
		if err := os.Rename(half, kept); err != nil {
			return err
		}
	}
	found, err := filepath.Glob(filepath.Join(kept, "node_modules", "@restatedev", "restate-server-*", "bin", "restate-server"))
	if err != nil || len(found) != 1 {
		return fmt.Errorf("find the server in %s: %d programs, %v", kept, len(found), err)
	}
	r.Server = found[0]
	return nil
}

// build is up to date at once when nothing has changed.
func (r *Programs) build(ctx context.Context, source string) error {
	target, err := r.place("restate-counter", filepath.Join(source, "Cargo.lock"))
	if err != nil {
		return err
	}
	cargo := exec.CommandContext(ctx, "cargo", "build", "--quiet", "--release", "--locked",
		"--manifest-path", filepath.Join(source, "Cargo.toml"), "--target-dir", target)
	if out, err := cargo.CombinedOutput(); err != nil {
		return fmt.Errorf("cargo: %w: %s", err, out)
	}
	r.Counter = filepath.Join(target, "release", "peer-restate")
	return nil
}

// place is where what a lock file names is kept.
func (r *Programs) place(what, lock string) (string, error) {
	text, err := os.ReadFile(lock)
	if err != nil {
		return "", fmt.Errorf("%w; run from the root of the repository", err)
	}
	if err := os.MkdirAll(r.Cache, 0o755); err != nil {
		return "", err
	}
	return filepath.Join(r.Cache, fmt.Sprintf("%s-%x", what, sha256.Sum256(text))[:len(what)+1+16]), nil
}
