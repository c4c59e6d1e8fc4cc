//go:build linux && !race

package pages

import "golang.org/x/sys/unix"

// hugePages asks for pages of 2 MiB: an entry at random among 10 million costs a third less (BenchmarkUpdate10M of statestore/memory). It is
// a wish; a kernel without them says so by an error that changes nothing.
func hugePages(b []byte) {
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE)
}
