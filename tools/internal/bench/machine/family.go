package machine

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// FamilyCPU returns the CPU seconds of a process and its direct children, running or ended.
func FamilyCPU(pid int) (float64, error) {
	children, err := exec.Command("pgrep", "-P", strconv.Itoa(pid)).Output()
	if err != nil {
		return 0, fmt.Errorf("list the children of process %d: %w", pid, err)
	}
	var seconds float64
	for _, field := range strings.Fields(string(children)) {
		child, _ := strconv.Atoi(field)
		used, _ := Used(child) // a child that has ended counts in its parent
		seconds += used.CPU
	}
	parent, err := Used(pid)
	return seconds + parent.CPU, err
}
