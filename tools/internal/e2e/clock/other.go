//go:build !linux || !amd64

package clock

import (
	"errors"
	"os/exec"
)

// Try says why no clock can be set wrong here.
func Try() error { return errors.New("set a clock: the code for it is for Linux on amd64") }

// Clock is that of the machine.
type Clock struct{}

// Start starts a process with it.
func (*Clock) Start(cmd *exec.Cmd) error { return cmd.Start() }

// Set cannot be done here.
func (*Clock) Set(int8) error { return Try() }
