// Package subprocess starts and stops TaskManagers as processes of this host.
//
// It hides how a process is found again: by the file that it holds locked while it lives, with its process id inside. So there is
// one of a name at most, and a Driver that is made after its maker died stops what the one before has started. Ids are used again by
// other processes, so a file that nobody holds is emptied: what stands in one that is held is its holder's. Processes outlive their
// Driver; who wants them gone stops them.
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
	// killAfter is how long a process may take to end before it is killed: as long as orchestrators give it.
	killAfter = 30 * time.Second
	// lookAgain is the pause between two looks at a process of which nothing tells that it has begun or ended.
	lookAgain = 20 * time.Millisecond
	// maxLockBytes bounds what is read of a lock file: a process id.
	maxLockBytes = 32
)

// Config says what a Driver starts.
type Config struct {
	// Command makes what runs the TaskManager of a name. Its output has to be a file, because it may outlive this process.
	Command func(name string) *exec.Cmd
	// Lock is the file that it locks, and writes its process id into.
	Lock func(name string) string
}

// Driver is a resourcemanager.Driver.
type Driver struct {
	config   Config
	patience time.Duration // before it kills
	mutex    sync.Mutex    // guards children
	children map[string]int
}

var _ resourcemanager.Driver = (*Driver)(nil)

// New makes a Driver, which finds what one before it has started.
func New(config Config) *Driver {
	return &Driver{config: config, patience: killAfter, children: map[string]int{}}
}

// Start returns when the process has its lock, or has ended without.
func (d *Driver) Start(ctx context.Context, name string) error {
	if _, running, err := d.find(name); running || err != nil || ctx.Err() != nil {
		return errors.Join(err, ctx.Err())
	}
	cmd := d.config.Command(name)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // an interrupt from the terminal is for this process, which may stop it
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start a process: %w", err)
	}
	pid := cmd.Process.Pid
	d.mutex.Lock()
	d.children[name] = pid
	d.mutex.Unlock()
	if err := cmd.Process.Release(); err != nil { // its end is looked at by its id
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

// Stop returns when the process has ended. One that does not end in time is killed.
func (d *Driver) Stop(ctx context.Context, name string) error {
	var told int
	var deadline time.Time
	return wait(ctx, func() (bool, error) {
		pid, running, err := d.find(name)
		switch {
		case !running || err != nil:
			return true, err
		case pid == 0: // it is about to write its id
		case pid != told:
			told, deadline = pid, time.Now().Add(d.patience)
			return false, d.send(name, pid, syscall.SIGTERM)
		case time.Now().After(deadline):
			return false, d.send(name, pid, syscall.SIGKILL)
		}
		return false, nil
	})
}

// send signals the process of a name, and no other that has got its id since: a handle of a process stays with it, so that one which
// is still there after the handle was made is who the handle is of.
func (d *Driver) send(name string, pid int, signal syscall.Signal) error {
	process, err := os.FindProcess(pid)
	if err != nil {
		return fmt.Errorf("find process %d: %w", pid, err)
	}
	defer process.Release() // it was only a handle
	if holder, running, err := d.find(name); holder != pid || !running || err != nil {
		return err
	}
	if err := process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("end process %d: %w", pid, err)
	}
	return nil
}

// find is the process of a name: a child of this one, or whoever has the lock.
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

// reap says whether a child has ended, and forgets it then.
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

// locked says whether a process holds a file locked, and which: 0 when it has not written that yet.
func locked(path string) (pid int, held bool, err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, fmt.Errorf("find process: %w", err)
	}
	defer file.Close() // it lets go of the lock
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

// wait looks until something has come to pass.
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
