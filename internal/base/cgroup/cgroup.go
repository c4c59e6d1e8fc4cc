// Package cgroup reads the CPU and memory limits that Linux control groups (v1 and v2) put on this
// process. On other systems it finds no limits.
package cgroup

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// Unlimited is the value of a limit that is not set.
const Unlimited = 1 << 62

// Limits are the tightest limits of the process's groups and their ancestors.
type Limits struct {
	Cores  float64
	Memory int64 // bytes
	// Free is the part of Memory that processes do not use. Page cache counts as free, because the
	// kernel reclaims it before it kills a process.
	Free int64
}

// Read returns the current limits. root is the root file system, normally os.DirFS("/").
func Read(root fs.FS) Limits {
	words := func(dir string, names ...string) (all []string) {
		for _, name := range names {
			text, _ := fs.ReadFile(root, path.Join(dir, name)) // a missing file sets no limit
			all = append(all, strings.Fields(string(text))...)
		}
		return all
	}
	l := Limits{Cores: Unlimited, Memory: Unlimited, Free: Unlimited}
	for _, line := range words("proc/self", "cgroup") {
		_, rest, _ := strings.Cut(line, ":")
		controllers, group, _ := strings.Cut(rest, ":") // v2 names no controllers
		if controllers != "" && !slices.ContainsFunc(strings.Split(controllers, ","), hasLimits) {
			continue
		}
		// A container sees its own group at the top of the hierarchy.
		for group = path.Join("/", group); ; group = path.Dir(group) {
			dir := path.Join("sys/fs/cgroup", controllers, group)
			if cpu := words(dir, "cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"); number(cpu, 0) > 0 {
				l.Cores = min(l.Cores, float64(number(cpu, 0))/float64(number(cpu, 1)))
			}
			if limit := number(words(dir, "memory.max", "memory.limit_in_bytes"), 0); limit > 0 && limit < Unlimited {
				l.Memory = min(l.Memory, limit)
				l.Free = min(l.Free, max(0, limit-used(words(dir, "memory.stat"))))
			}
			if group == "/" {
				break
			}
		}
	}
	return l
}

func hasLimits(controller string) bool { return controller == "cpu" || controller == "memory" }

// used returns the anonymous and shared memory listed in memory.stat.
func used(stat []string) int64 {
	value := func(name string) int64 { return number(stat, slices.Index(stat, name)+1) }
	return max(value("anon")+value("shmem"), value("total_rss")+value("total_shmem"))
}

// number returns words[i], or 0 if it is missing or not a number, such as "max".
func number(words []string, i int) int64 {
	if i >= len(words) {
		return 0
	}
	n, _ := strconv.ParseInt(words[i], 10, 64) // 0 on a syntax error
	return n
}

// LimitGoMemory sets the Go runtime's soft memory limit to 75% of l.Memory, unless GOMEMLIMIT or
// the program has set one. The rest is left for memory outside the Go heap.
func (l Limits) LimitGoMemory() {
	if l.Memory < Unlimited && os.Getenv("GOMEMLIMIT") == "" && debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(l.Memory / 4 * 3)
	}
}
