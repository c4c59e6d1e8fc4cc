package config

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strconv"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/cgroup"
	"github.com/weir-run/weir/internal/command/usererr"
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

// machine returns the host's resources, capped by the process's cgroups. GOMAXPROCS alone is not
// enough, because Go rounds a CPU limit up. Memory is 0 on systems other than Linux.
func machine(root fs.FS, processors int) functions.Resources {
	var kibibytes int64
	if text, err := fs.ReadFile(root, "proc/meminfo"); err == nil {
		_, _ = fmt.Sscanf(string(text), "MemTotal: %d", &kibibytes) // stays 0 if the format is unknown
	}
	limits := cgroup.Read(root)
	return functions.Resources{Cores: min(float64(processors), limits.Cores), Memory: min(kibibytes<<10, limits.Memory)}
}
