package network

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// AsRoot runs this program once more with some arguments, as root of namespaces of its own, and returns how it has ended: there it may make hosts, which
// its user may not here (user_namespaces(7)). It reaches nothing outside of them but files, so that what it needs has to be there.
func AsRoot(ctx context.Context, args ...string) error {
	cmd := self(ctx, args)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("run as root of a user namespace: %w", err)
	}
	return nil
}

// Isolated runs this program again in a network namespace with no route outside. Root keeps the
// machine's users, so that it can start a process as another one. Other users get AsRoot.
func Isolated(ctx context.Context, args ...string) error {
	if os.Geteuid() != 0 {
		return AsRoot(ctx, args...)
	}
	cmd := self(ctx, args)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("run in a network namespace: %w", err)
	}
	return nil
}

func self(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	return cmd
}
