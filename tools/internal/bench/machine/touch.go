package machine

import (
	"fmt"
	"os"
	"syscall"
	"time"
)

// Touch tells how long this machine takes to give a process so much memory that it has not used before. A virtual one may have
// to ask its host for it, which costs no CPU time that anybody sees, and a restore that does nothing else takes as long.
func Touch(bytes int) (time.Duration, error) {
	memory, err := syscall.Mmap(-1, 0, bytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil {
		return 0, fmt.Errorf("map %d bytes: %w", bytes, os.NewSyscallError("mmap", err))
	}
	began := time.Now()
	for at := 0; at < bytes; at += os.Getpagesize() {
		memory[at] = 1
	}
	took := time.Since(began)
	if err := syscall.Munmap(memory); err != nil {
		return 0, fmt.Errorf("unmap %d bytes: %w", bytes, os.NewSyscallError("munmap", err))
	}
	return took, nil
}
