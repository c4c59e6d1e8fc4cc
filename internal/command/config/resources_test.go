package config

import (
	"slices"
	"testing"
	"testing/fstest"

	"github.com/weir-run/weir/functions"
)

func TestAMachineHasWhatItsCgroupsLeave(t *testing.T) {
	const meminfo = "MemTotal:        8388608 kB\nMemFree:         1024 kB\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  functions.Resources
	}{
		"no Linux": {nil, functions.Resources{Cores: 4}},
		"no limits": {map[string]string{
			"proc/meminfo": meminfo, "proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/cpu.max": "max 100000\n", "sys/fs/cgroup/a/memory.max": "max\n",
		}, functions.Resources{Cores: 4, Memory: 8 << 30}},
		"a unit in a slice that has less": {map[string]string{
			"proc/meminfo": meminfo, "proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/cpu.max": "50000 100000\n",
			"sys/fs/cgroup/a/b/memory.max": "4294967296\n", "sys/fs/cgroup/a/memory.max": "2147483648\n",
		}, functions.Resources{Cores: 0.5, Memory: 2 << 30}},
		"a container of the first version": {map[string]string{
			"proc/meminfo": meminfo, "proc/self/cgroup": "4:memory:/docker/c\n2:cpu,cpuacct:/docker/c\n",
			"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us": "150000\n", "sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "1073741824\n",
		}, functions.Resources{Cores: 1.5, Memory: 1 << 30}},
		"no limits of the first version": {map[string]string{
			"proc/meminfo": meminfo, "proc/self/cgroup": "4:memory:/\n1:cpu:/\n",
			"sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n", "sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, functions.Resources{Cores: 4, Memory: 8 << 30}},
	} {
		root := fstest.MapFS{}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := machine(root, 4); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestATaskManagerInheritsItsShareOfTheHost(t *testing.T) {
	f := &Fleet{inherited: inherited{values: map[string]any{}}}
	if got := f.Arguments("tm-1", "", "host-1:6123", functions.Resources{Cores: 0.5, Memory: 1 << 30}); !slices.Contains(got, "--cores=0.5") || !slices.Contains(got, "--memory=1GiB") {
		t.Errorf("%s", got)
	}
}
