package subprocess_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/resourcemanager/drivertest"
	"github.com/weir-run/weir/runtime/resourcemanager/subprocess"
)

// fake is the variable that makes this binary a TaskManager. It holds a kind and a lock file.
const fake = "FAKE_TASKMANAGER"

const (
	sound  = "sound"
	deaf   = "deaf"   // ignores SIGTERM
	broken = "broken" // exits before it takes its lock
)

func TestMain(m *testing.M) {
	if kind, path, ok := strings.Cut(os.Getenv(fake), " "); ok {
		os.Exit(taskManager(kind, path))
	}
	os.Exit(m.Run())
}

// taskManager runs until it gets SIGTERM.
func taskManager(kind, path string) int {
	if kind == broken {
		return 7
	}
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM)
	begun, err := os.OpenFile(path+".begun", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 1
	}
	_, err = begun.WriteString(".")
	lock, openErr := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if errors.Join(err, openErr) != nil || syscall.Flock(int(lock.Fd()), syscall.LOCK_EX) != nil {
		return 1
	}
	if left, err := io.ReadAll(lock); err != nil || len(left) > 0 { // a stale PID would be mistaken for this one's
		return 8
	}
	if _, err := fmt.Fprintln(lock, os.Getpid()); err != nil {
		return 1
	}
	for range end {
		if kind != deaf {
			return 0
		}
	}
	return 0
}

// host is where a test's TaskManagers run.
type host struct {
	t   *testing.T
	dir string
}

func newHost(t *testing.T) host {
	h := host{t, t.TempDir()}
	t.Cleanup(func() { // stop the processes that a failed test leaves
		left, err := filepath.Glob(h.lock("*"))
		if err != nil {
			t.Error(err)
		}
		d := h.driver(sound)
		d.Hasten()
		for _, path := range left {
			if err := d.Stop(context.Background(), filepath.Base(path)); err != nil {
				t.Error(err)
			}
		}
	})
	return h
}

func (h host) lock(name string) string { return filepath.Join(h.dir, name) }

func (h host) driver(kind string) *subprocess.Driver {
	return subprocess.New(subprocess.Config{
		Lock: h.lock,
		Command: func(name string) *exec.Cmd {
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), fake+"="+kind+" "+h.lock(name))
			return cmd
		},
	})
}

func (h host) await(name string, running bool) {
	h.t.Helper()
	file, err := os.OpenFile(h.lock(name), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		h.t.Fatal(err)
	}
	defer file.Close()
	how := syscall.LOCK_SH
	if running { // Start returns only after the lock is held
		how |= syscall.LOCK_NB
	}
	if err := syscall.Flock(int(file.Fd()), how); errors.Is(err, syscall.EWOULDBLOCK) != running {
		h.t.Errorf("%s: %v; want it to run: %v", name, err, running)
	}
}

func (h host) begun(name string) int {
	text, err := os.ReadFile(h.lock(name) + ".begun")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		h.t.Fatal(err)
	}
	return len(text)
}

func TestADriverOfProcessesKeepsTheContract(t *testing.T) {
	drivertest.Run(t, func(t *testing.T) drivertest.Platform {
		h := newHost(t)
		return drivertest.Platform{
			Open: func() resourcemanager.Driver { return h.driver(sound) }, Await: h.await, Begun: h.begun,
		}
	})
}

func TestAProcessThatEndsAtOnceIsAnError(t *testing.T) {
	h := newHost(t)
	if err := h.driver(broken).Start(t.Context(), "tm"); err == nil || !strings.Contains(err.Error(), "exited with status 7") {
		t.Error(err)
	}
}

func TestTheIDOfAProcessThatIsGoneIsForgotten(t *testing.T) {
	h := newHost(t)
	if err := os.WriteFile(h.lock("tm"), fmt.Appendln(nil, os.Getpid()), 0o600); err != nil { // simulate PID reuse
		t.Fatal(err)
	}
	d := h.driver(sound)
	if err := d.Start(t.Context(), "tm"); err != nil {
		t.Fatal(err)
	}
	if err := d.Stop(t.Context(), "tm"); err != nil {
		t.Fatal(err)
	}
}

func TestAProcessThatDoesNotEndIsKilled(t *testing.T) {
	h := newHost(t)
	d := h.driver(deaf)
	d.Hasten()
	if err := d.Start(t.Context(), "tm"); err != nil {
		t.Fatal(err)
	}
	if err := d.Stop(t.Context(), "tm"); err != nil {
		t.Fatal(err)
	}
	h.await("tm", false)
}

func TestAnInterruptAtTheTerminalIsNotForTaskManagers(t *testing.T) {
	h := newHost(t)
	d := h.driver(sound)
	if err := d.Start(t.Context(), "tm"); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(h.lock("tm"))
	if err != nil {
		t.Fatal(err)
	}
	var pid int
	if _, err := fmt.Sscan(string(text), &pid); err != nil {
		t.Fatal(err)
	}
	if group, err := syscall.Getpgid(pid); err != nil || group == syscall.Getpgrp() {
		t.Errorf("it is in the group of this process: %v", err)
	}
	if err := d.Stop(t.Context(), "tm"); err != nil {
		t.Fatal(err)
	}
}
