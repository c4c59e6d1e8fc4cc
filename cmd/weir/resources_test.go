package main

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/usererr"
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

func TestProcessesOfADriverShareTheirHost(t *testing.T) {
	w := &wiring{}
	w.Config.member = membership{offers: functions.Resources{Memory: 1 << 30}, fleet: fleetSettings{driver: driverProcess, max: 4}}
	fleet, err := openFleet(w, "host-1:6123")
	want := functions.Resources{Cores: w.Config.member.offered(1).Share(4).Cores, Memory: 1 << 30}
	if err != nil || fleet.Resources != want || want.Cores == 0 {
		t.Errorf("each has %s, want %s; error %v", fleet.Resources, want, err)
	}
}

func TestCoresAndMemoryThatCannotBeAreRefused(t *testing.T) {
	for flag, want := range map[string]string{
		"--cores=-2":    "configuration: cores: -2 is not between 0.001 and 4096\n  write a number such as 4 or 0.5",
		"--memory=4096": "configuration: memory: 4KiB is not between 1MiB and 65536GiB\n  write a size such as 8GiB",
		"--memory=8g":   `configuration: memory: "8g" is not a size`,
	} {
		if out, code := outcome(t, t.TempDir(), roleTaskManager, flag, "--print-config"); code == usererr.ExitOK || !strings.Contains(out, want) {
			t.Errorf("%s: exit %d: %s", flag, code, out)
		}
	}
}

func TestATaskManagerInheritsItsShareOfTheHost(t *testing.T) {
	f := &fleetSettings{heritage: heritage{values: map[string]any{}}}
	if got := f.arguments("tm-1", "", "host-1:6123", functions.Resources{Cores: 0.5, Memory: 1 << 30}); !slices.Contains(got, "--cores=0.5") || !slices.Contains(got, "--memory=1GiB") {
		t.Errorf("%s", got)
	}
}
