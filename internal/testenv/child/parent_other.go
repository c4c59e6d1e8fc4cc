//go:build !linux

package child

import "syscall"

// bound does nothing where the system cannot tie one process to another: its owner kills it.
func bound() *syscall.SysProcAttr { return nil }
