// Package processor tells what this process has used of the processors: benchmarks beside the code compare that, because the machine does
// other work. It is for tests alone; tools/internal/bench/machine looks at processes from outside.
package processor

import (
	"fmt"
	"syscall"
	"time"
)

// Time is that of user and system together, since the process began.
func Time() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(fmt.Sprintf("processor: usage of this process: %v", err)) // nothing in the question can be wrong
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
