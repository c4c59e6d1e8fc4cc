package wasm

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// limitMemory makes allocations fail beyond the given bytes of address space or writable memory.
// The Go runtime reserves over 1 GiB of addresses, so only the second limit can be small.
func limitMemory(addresses, writable uint64) error {
	for resource, bytes := range map[int]uint64{unix.RLIMIT_AS: addresses, unix.RLIMIT_DATA: writable + untouched()} {
		if err := lowerLimit(resource, bytes); err != nil {
			return fmt.Errorf("limit memory: %w", err)
		}
	}
	return nil
}

// untouched returns the bytes that count as writable but are not resident. At startup, those are
// about 70 MB of tables that Go never fills.
func untouched() uint64 {
	text, _ := os.ReadFile("/proc/self/statm") // without it, the limit is stricter
	var size, resident, shared, code, libraries, writable int
	if _, err := fmt.Sscan(string(text), &size, &resident, &shared, &code, &libraries, &writable); err != nil {
		return 0
	}
	return uint64(max(writable-(resident-shared), 0) * os.Getpagesize())
}
