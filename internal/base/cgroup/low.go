package cgroup

import (
	"io/fs"
	"slices"
	"strings"
)

// lowBytes of free memory are enough on a machine of any size.
const lowBytes = 1 << 30

// LowMemory reports whether the process's groups, or the machine, have less than a tenth of their
// memory and less than 1 GiB available.
func LowMemory(root fs.FS) bool {
	low := func(free, total int64) bool { return free < min(total/10, lowBytes) }
	if l := Read(root); low(l.Free, l.Memory) {
		return true
	}
	text, _ := fs.ReadFile(root, "proc/meminfo") // other systems have none
	words := strings.Fields(string(text))
	free, total := slices.Index(words, "MemAvailable:"), slices.Index(words, "MemTotal:")
	return free >= 0 && total >= 0 && low(number(words, free+1)<<10, number(words, total+1)<<10)
}
