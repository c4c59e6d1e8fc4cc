// Package confine runs child processes that are assumed to be hostile.
//
// The parent calls Probe once, and starts each child with Command. The child calls Self before it
// reads untrusted input. It can then compute, allocate memory, start threads, and use the
// descriptors and paths of its Policy. Any other system call fails with EPERM.
//
// Seccomp and Landlock form the boundary, so both are required. Namespaces are a second layer,
// which most container runtimes do not allow. The parent must limit time, memory and threads.
package confine

import (
	"context"
	"fmt"
	"os/exec"
)

// Protections describes how this host confines a child.
type Protections struct {
	Landlock   int  // the ABI version whose restrictions are enforced
	Namespaces bool // whether a child gets user, network and IPC namespaces of its own
}

// String lists the protections for a log.
func (p Protections) String() string {
	list := fmt.Sprintf("rlimits,no_new_privs,seccomp,landlock-v%d", p.Landlock)
	if p.Namespaces {
		list += ",namespaces"
	}
	return list
}

// Probe returns the protections that the kernel offers, or the reason why it cannot confine a child.
func Probe() (Protections, error) { return probe() }

// Policy lists what a child keeps besides its standard streams. If it has any path, the child can
// also stat every other path, because Landlock does not restrict that.
type Policy struct {
	ExtraFiles int      // the length of exec.Cmd.ExtraFiles; other inherited descriptors are closed
	Read       []string // existing files, or directories with all that is or will be below them
	Write      []string // directories in which it may also create, change and remove files
}

// Command returns the command for a child that will call Self. The child has no environment and a
// process group of its own, and is killed if its parent dies.
func Command(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = []string{}
	offered, _ := Probe() // if it fails, so does Self
	cmd.SysProcAttr = attributes(offered.Namespaces)
	return cmd
}

// Self confines all threads of the calling process permanently. After an error, the process may be
// unconfined and must exit.
func Self(p Policy) error {
	if err := restrict(p); err != nil {
		return fmt.Errorf("confine this process: %w", err)
	}
	return nil
}
