// Package machine tells what a process and the whole machine have used, for figures that are taken from outside.
//
// It hides /proc and its fields. Its invariant: all times are sums since the start, so that what a figure needs is the
// difference of two. It starts nothing and knows no system under test.
package machine

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// ticksPerSecond is Linux's USER_HZ, which /proc counts in; it has been 100 on every architecture for decades.
	ticksPerSecond = 100
	// quietLimit is how long a run waits for the machine to calm down before it begins regardless.
	quietLimit = 30 * time.Second
	// quietCores is how much of each core may be busy on a quiet machine.
	quietCores = 0.1
)

// Usage is what a process has taken.
type Usage struct {
	CPU      float64 // seconds, user and system, all threads, children that ended included
	Resident float64 // bytes
}

// Used is the usage of one process.
func Used(pid int) (Usage, error) {
	var u Usage
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return u, fmt.Errorf("read usage: %w", err)
	}
	// The name of the program, in parentheses, may hold anything; fields count from behind it.
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	const userTime, childrenTime, resident = 11, 14, 21
	if len(fields) <= resident {
		return u, fmt.Errorf("read usage of process %d: %d fields, want more than %d", pid, len(fields), resident)
	}
	for _, field := range fields[userTime : childrenTime+1] {
		ticks, err := strconv.ParseFloat(field, 64)
		if err != nil {
			return u, fmt.Errorf("read usage of process %d: %w", pid, err)
		}
		u.CPU += ticks / ticksPerSecond
	}
	pages, err := strconv.ParseFloat(fields[resident], 64)
	if err != nil {
		return u, fmt.Errorf("read usage of process %d: %w", pid, err)
	}
	u.Resident = pages * float64(os.Getpagesize())
	return u, nil
}

// Proportional is the memory of a process with each page shared among its mappings: of a module's image, which every instance
// maps and few of whose pages it writes to, each page counts once.
func Proportional(pid int) (bytes float64, err error) {
	return memoryField(pid, "smaps_rollup", "Pss")
}

// PeakResident returns the highest resident set size of a process since it started.
func PeakResident(pid int) (bytes float64, err error) {
	return memoryField(pid, "status", "VmHWM")
}

func memoryField(pid int, file, field string) (bytes float64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0, fmt.Errorf("read usage: %w", err)
	}
	for line := range strings.Lines(string(text)) {
		if kib, ok := strings.CutPrefix(line, field+":"); ok {
			if bytes, err = strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(kib), " kB"), 64); err != nil {
				return 0, fmt.Errorf("read usage: %w", err)
			}
			return 1024 * bytes, nil
		}
	}
	return 0, fmt.Errorf("read usage: %s of process %d has no %s", file, pid, field)
}

// Spent is the CPU time of the whole machine, in seconds: in use, and by a hypervisor given to others. A machine that cannot
// be asked counts as quiet; Used fails on it.
func Spent() (busy, stolen float64) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, 0
	}
	const idle, waiting, others = 3, 4, 7
	line, _, _ := strings.Cut(string(stat), "\n")
	for i, field := range strings.Fields(line)[1:] {
		ticks, err := strconv.ParseFloat(field, 64)
		switch {
		case err != nil || i == idle || i == waiting || i > others: // a guest's time counts as user time already
		case i == others:
			stolen = ticks / ticksPerSecond
		default:
			busy += ticks / ticksPerSecond
		}
	}
	return busy, stolen
}

// OthersShare starts to watch what other machines take of this one's processors. The result tells, in percent of all since.
func OthersShare() func() float64 {
	_, before := Spent()
	from := time.Now()
	return func() float64 {
		_, after := Spent()
		return 100 * (after - before) / time.Since(from).Seconds() / float64(runtime.NumCPU())
	}
}

// Quiet waits until the machine has been idle for a second, for so long as quietLimit or until ctx ends. What was written before goes to the
// disk first: a call that has to be synced would wait for all of it, a third of a second behind a topic that was filled.
func Quiet(ctx context.Context) {
	unix.Sync()
	end := time.Now().Add(quietLimit)
	for time.Now().Before(end) {
		busy, stolen := Spent()
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
		busyNow, stolenNow := Spent()
		if busyNow+stolenNow-busy-stolen < quietCores*float64(runtime.NumCPU()) {
			return
		}
	}
}
