package config

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/usererr"
)

const (
	keyCores  = "cores"
	keyMemory = "memory"
)

// addResourceFlags declares what a TaskManager offers, or each that the driver of another role starts.
func addResourceFlags(flags *pflag.FlagSet, role string) {
	whose := "of each TaskManager that the driver starts (process driver default: an equal share of the host)"
	if role == RoleTaskManager {
		whose = "available for task reservations (default: the machine's or cgroup's limit)"
	}
	flags.Float64(keyCores, 0, "CPU cores "+whose)
	flags.String(keyMemory, "", "memory, such as 8GiB, "+whose)
}

// resourcesOf reads the settings; what they leave open is 0.
func resourcesOf(value func(key string) string) (r functions.Resources, err error) {
	if r.Cores, err = strconv.ParseFloat(cmp.Or(value(keyCores), "0"), 64); err == nil {
		err = functions.CheckCores(r.Cores)
	}
	if err != nil {
		return r, usererr.New(fmt.Sprintf("configuration: %s: %v", keyCores, err), "write a number such as 4 or 0.5, or omit it to use all cores")
	}
	if r.Memory, err = functions.ParseSize(cmp.Or(value(keyMemory), "0")); err == nil {
		err = functions.CheckMemory(r.Memory)
	}
	if err != nil {
		return r, usererr.New(fmt.Sprintf("configuration: %s: %v", keyMemory, err), "write a size such as 8GiB, or omit it to use all memory")
	}
	return r, nil
}

// resourceSettings are those that resourcesOf reads as r.
func resourceSettings(r functions.Resources) map[string]any {
	values := map[string]any{}
	if r.Cores > 0 {
		values[keyCores] = r.Cores
	}
	if r.Memory > 0 {
		values[keyMemory] = functions.FormatSize(r.Memory)
	}
	return values
}

// Offered returns the configured resources of a TaskManager, or else its share of a machine that
// runs among TaskManagers.
func (m *Membership) Offered(among int) functions.Resources {
	share := machine(os.DirFS("/"), runtime.GOMAXPROCS(0)).Share(among)
	return functions.Resources{Cores: cmp.Or(m.Offers.Cores, share.Cores), Memory: cmp.Or(m.Offers.Memory, share.Memory)}
}

// machine is what a process may use that runs on so many processors: the least of what Linux says of the machine, of the process's cgroups,
// and of those above them. Go looks at cgroups too, but rounds up, and to two processors at least. Elsewhere no memory is found.
func machine(root fs.FS, processors int) functions.Resources {
	words := func(name ...string) []string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // what is not there limits nothing
		return strings.Fields(string(text))
	}
	cores, memory := float64(processors), 0.0
	if total := words("proc/meminfo"); len(total) > 0 && total[0] == "MemTotal:" {
		memory = numberAt(total, 1) * 1024
	}
	for _, line := range words("proc/self/cgroup") {
		_, rest, _ := strings.Cut(line, ":")
		controllers, group, _ := strings.Cut(rest, ":") // the second version of cgroups names none
		// In a container the groups above its own are not mounted, and its own is found at the top.
		for group = path.Join("/", group); ; group = path.Dir(group) {
			dir := path.Join("sys/fs/cgroup", controllers, group)
			if quota := slices.Concat(words(dir, "cpu.max"), words(dir, "cpu.cfs_quota_us"), words(dir, "cpu.cfs_period_us")); numberAt(quota, 0) > 0 {
				cores = min(cores, numberAt(quota, 0)/numberAt(quota, 1))
			}
			if limit := numberAt(slices.Concat(words(dir, "memory.max"), words(dir, "memory.limit_in_bytes")), 0); limit > 0 {
				memory = min(memory, limit)
			}
			if group == "/" {
				break
			}
		}
	}
	return functions.Resources{Cores: cores, Memory: int64(memory)}
}

// numberAt is a word as a number, and 0 where there is none, as for "max".
func numberAt(words []string, i int) float64 {
	if i >= len(words) {
		return 0
	}
	n, _ := strconv.ParseFloat(words[i], 64) // 0 with an error
	return n
}
