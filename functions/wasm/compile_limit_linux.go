package wasm

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// limitMemory makes allocations fail beyond the given bytes of address space or writable memory.
// The Go runtime reserves over 1 GiB of addresses, so only the second limit can be small.
func limitMemory(addresses, writable uint64) error {
	for resource, bytes := range map[int]uint64{unix.RLIMIT_AS: addresses, unix.RLIMIT_DATA: writable} {
		if err := lowerLimit(resource, bytes); err != nil {
			return fmt.Errorf("limit memory: %w", err)
		}
	}
	return nil
}
