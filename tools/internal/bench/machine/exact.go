package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ExactCPU returns the CPU time of a process to the nanosecond, plus that of its ended children,
// which Linux counts in ticks.
func ExactCPU(pid int) (time.Duration, error) {
	const schedulerClock = 2 // as in clock_getcpuclockid(3)
	var own unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &own); err != nil {
		return 0, fmt.Errorf("read the CPU clock of process %d: %w", pid, err)
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("read usage: %w", err)
	}
	const childrenUser, childrenSystem = 13, 14
	total := time.Duration(own.Nano())
	for _, field := range strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))[childrenUser : childrenSystem+1] {
		ticks, err := strconv.Atoi(field)
		if err != nil {
			return 0, fmt.Errorf("read usage of process %d: %w", pid, err)
		}
		total += time.Duration(ticks) * time.Second / ticksPerSecond
	}
	return total, nil
}

// Footprint returns the bytes of a process's resident anonymous and file pages, plus the whole of
// its files in memory, of which the resident set has only the mapped pages.
func Footprint(pid int) (bytes float64, err error) {
	for _, field := range []string{"RssAnon", "RssFile"} {
		part, err := memoryField(pid, "status", field)
		if err != nil {
			return 0, err
		}
		bytes += part
	}
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, path := range descriptors {
		var file syscall.Stat_t
		if target, _ := os.Readlink(path); strings.HasPrefix(target, "/memfd:") && syscall.Stat(path, &file) == nil {
			bytes += float64(file.Blocks) * 512
		}
	}
	return bytes, nil
}
