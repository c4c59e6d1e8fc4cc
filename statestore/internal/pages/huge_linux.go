//go:build linux && !race

package pages

import "golang.org/x/sys/unix"

// hugePages requests 2 MiB pages, which cuts random access to 10 million entries by a third
// (BenchmarkUpdate10M of statestore/memory). It is only a hint, so errors are ignored.
func hugePages(b []byte) {
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE)
}
