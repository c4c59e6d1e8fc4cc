package cgroup

import (
	"io/fs"
	"slices"
	"strings"
)

// Machine returns the bytes of memory that the machine has, and those that it can still provide,
// including swap space. Both are Unlimited on other systems than Linux.
func Machine(root fs.FS) (total, available int64) {
	field := sizes(root, "proc/meminfo")
	if total = field("MemTotal:"); total == 0 {
		return Unlimited, Unlimited
	}
	return total, field("MemAvailable:") + field("SwapFree:")
}

// Resident returns the bytes of anonymous memory that this process uses, or 0 on other systems.
func Resident(root fs.FS) int64 { return sizes(root, "proc/self/status")("RssAnon:") }

// sizes reads a file with lines such as "MemTotal: 1024 kB". A missing field is 0.
func sizes(root fs.FS, name string) func(field string) int64 {
	text, _ := fs.ReadFile(root, name) // other systems have none
	words := strings.Fields(string(text))
	return func(field string) int64 { return number(words, slices.Index(words, field)+1) << 10 }
}
