package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// compilerStat finds the user and system time in the stat file of a HotSpot compiler thread.
var compilerStat = regexp.MustCompile(`^\d+ \(C[12] CompilerThre\)(?: \S+){11} (\d+) (\d+)`)

// CompilerCPU returns the CPU seconds of the processes' running JIT compiler threads. It is 0 unless one is a JVM.
func CompilerCPU(pids ...int) (seconds float64) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
		for _, thread := range threads {
			stat, _ := os.ReadFile(thread) // the thread may have ended
			seconds += compilerSeconds(string(stat))
		}
	}
	return seconds
}

func compilerSeconds(stat string) float64 {
	match := compilerStat.FindStringSubmatch(stat)
	if match == nil {
		return 0
	}
	user, _ := strconv.ParseFloat(match[1], 64) // both are digits
	system, _ := strconv.ParseFloat(match[2], 64)
	return (user + system) / ticksPerSecond
}
