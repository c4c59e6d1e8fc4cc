// Package child runs servers for tests and benchmarks as processes that are gone when this one is.
//
// It hides how a process is tied to the one that started it, and how a server comes that is built from Go modules: a folder below
// tools pins them, apart from the platform's. It knows no server, and is not part of the platform.
package child

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// Start starts a process, which the system kills when this one ends. gone is closed when it has ended; how is in its log.
func Start(cmd *exec.Cmd) (gone <-chan struct{}, err error) { return StartBy((*exec.Cmd).Start, cmd) }

// StartBy is Start with another way to begin the process, such as on a host of its own.
func StartBy(begin func(*exec.Cmd) error, cmd *exec.Cmd) (gone <-chan struct{}, err error) {
	cmd.SysProcAttr = bound()
	ended, started := make(chan struct{}), make(chan error, 1)
	go func() {
		runtime.LockOSThread() // bound ties the child's life to the thread that starts it
		defer runtime.UnlockOSThread()
		err := begin(cmd)
		started <- err
		if err == nil {
			_ = cmd.Wait()
			close(ended)
		}
	}()
	return ended, <-started
}

// Kill ends a process of Start at once, and returns when it is gone.
func Kill(cmd *exec.Cmd, gone <-chan struct{}) error {
	if err := cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-gone
	return nil
}

// Build builds a program, which the module in a folder of the repository names as its tool, in the user's cache. Go's own cache
// makes the second time short, and knows what has changed.
func Build(ctx context.Context, folder, program, name string) (binary string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir, err := find(filepath.FromSlash(folder))
	if err != nil {
		return "", err
	}
	binary = filepath.Join(cache, "weir-tools", name)
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", binary, program)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false", "GOGC=400")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w: %s", name, err, out)
	}
	return binary, nil
}

// find looks for a folder of the repository with a module in it, at or above the working directory.
func find(folder string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		module := filepath.Join(dir, folder)
		if _, err := os.Stat(filepath.Join(module, "go.mod")); err == nil {
			return module, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("not inside of the repository")
		}
		dir = filepath.Dir(dir)
	}
}
