// Package subprocess starts and stops TaskManagers as local processes.
//
// Each process locks a file that contains its PID. So at most one runs per name, and a later Driver
// can stop the processes of an earlier one. PIDs are reused, so an unlocked file is truncated, and
// a PID in a locked file is always the holder's. Processes outlive their Driver unless stopped.
package subprocess

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weir-run/weir/runtime/resourcemanager"
)

const (
	// killAfter is the grace period before SIGKILL, the same as orchestrators allow.
	killAfter = 30 * time.Second
	// lookAgain is the interval for polling whether a process has started or exited.
	lookAgain = 20 * time.Millisecond
	// maxLockBytes limits the read of a lock file, which holds only a PID.
	maxLockBytes = 32
)

// Config says what a Driver starts.
type Config struct {
	// Command returns the command for the named TaskManager. Its output must go to a file, because
	// it may outlive this process.
	Command func(name string) *exec.Cmd
	// Lock returns the path of the file that the TaskManager locks and writes its PID to.
	Lock func(name string) string
}

// Driver is a resourcemanager.Driver.
type Driver struct {
	config   Config
	patience time.Duration // grace period before SIGKILL
	mutex    sync.Mutex    // guards children
	children map[string]int
}

var _ resourcemanager.Driver = (*Driver)(nil)

// New returns a Driver, which also finds the processes of earlier Drivers.
func New(config Config) *Driver {
	return &Driver{config: config, patience: killAfter, children: map[string]int{}}
}

// Start returns when the process holds its lock, or has exited without it.
func (d *Driver) Start(ctx context.Context, name string) error {
	if _, running, err := d.find(name); running || err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	cmd := d.config.Command(name)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a terminal interrupt must reach only this process
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start a process: %w", err)
	}
	pid := cmd.Process.Pid
	d.mutex.Lock()
	d.children[name] = pid
	d.mutex.Unlock()
	if err := cmd.Process.Release(); err != nil { // reap waits for it by PID
		return fmt.Errorf("start a process: %w", err)
	}
	return wait(ctx, func() (bool, error) {
		if status, ended := d.reap(name); ended {
			return false, fmt.Errorf("the process exited with status %d; see its log", status)
		}
		holder, _, err := locked(d.config.Lock(name))
		return holder == pid, err
	})
}

// Stop returns when the process has exited. It kills the process after killAfter.
func (d *Driver) Stop(ctx context.Context, name string) error {
	var told int
	var deadline time.Time
	return wait(ctx, func() (bool, error) {
		pid, running, err := d.find(name)
		switch {
		case !running || err != nil:
			return true, err
		case pid == 0: // it is about to write its PID
		case pid != told:
			told, deadline = pid, time.Now().Add(d.patience)
			return false, d.send(name, pid, syscall.SIGTERM)
		case time.Now().After(deadline):
			return false, d.send(name, pid, syscall.SIGKILL)
		}
		return false, nil
	})
}

// send signals the named process, and never one that has reused its PID. A handle stays bound to
// one process, so it is the right one if the name still has that PID after the handle is opened.
func (d *Driver) send(name string, pid int, signal syscall.Signal) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return fmt.Errorf("find process %d: %w", pid, err)
	}
	defer process.Release() // frees only the handle
	if holder, running, err := d.find(name); holder != pid || !running || err != nil {
		return err
	}
	if err := process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("end process %d: %w", pid, err)
	}
	return nil
}

// find returns the named process: a child of this one, or else the holder of the lock.
func (d *Driver) find(name string) (pid int, running bool, err error) {
	d.mutex.Lock()
	pid, running = d.children[name]
	d.mutex.Unlock()
	if running {
		if _, ended := d.reap(name); !ended {
			return pid, true, nil
		}
	}
	return locked(d.config.Lock(name))
}

// reap reports whether a child has exited, and if so forgets it.
func (d *Driver) reap(name string) (status int, ended bool) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	var how syscall.WaitStatus
	pid, err := syscall.Wait4(d.children[name], &how, syscall.WNOHANG, nil)
	if pid == 0 || errors.Is(err, syscall.EINTR) {
		return 0, false
	}
	delete(d.children, name)
	return how.ExitStatus(), true
}

// locked reports whether a file is locked, and the holder's PID, or 0 if not yet written.
func locked(path string) (pid int, held bool, err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, fmt.Errorf("find process: %w", err)
	}
	defer file.Close() // releases the lock
	switch err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); {
	case err == nil:
		return 0, false, file.Truncate(0)
	case !errors.Is(err, syscall.EWOULDBLOCK):
		return 0, false, fmt.Errorf("find process: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(file, maxLockBytes))
	if err != nil {
		return 0, true, fmt.Errorf("read process ID: %w", err)
	}
	if pid, err = strconv.Atoi(strings.TrimSpace(string(text))); err != nil || pid < 0 {
		pid = 0
	}
	return pid, true, nil
}

func wait(ctx context.Context, done func() (bool, error)) error {
	again := time.NewTicker(lookAgain)
	defer again.Stop()
	for ctx.Err() == nil {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-again.C:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
