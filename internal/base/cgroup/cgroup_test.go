package cgroup_test

import (
	"math"
	"runtime/debug"
	"testing"
	"testing/fstest"

	"github.com/weir-run/weir/internal/base/cgroup"
)

func TestReadFindsTheTightestLimits(t *testing.T) {
	none := cgroup.Limits{Cores: cgroup.Unlimited, Memory: cgroup.Unlimited, Free: cgroup.Unlimited}
	for name, c := range map[string]struct {
		groups string
		files  map[string]string
		want   cgroup.Limits
	}{
		"no cgroups":   {"", nil, none},
		"v2 unlimited": {"0::/a", map[string]string{"a/cpu.max": "max 100", "a/memory.max": "max"}, none},
		"v1 unlimited": {"4:memory:/", map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712"}, none},
		"v2 with a nearly full parent": {"0::/a/b", map[string]string{
			"a/b/cpu.max": "50 100", "a/b/memory.max": "1000", "a/b/memory.stat": "anon 100",
			"a/memory.max": "2000", "a/memory.stat": "anon 1500\nfile 400\nshmem 100",
		}, cgroup.Limits{Cores: 0.5, Memory: 1000, Free: 400}},
		"v1 container": {"4:memory:/docker/c\n2:cpu:/docker/c", map[string]string{
			"cpu/cpu.cfs_quota_us": "150", "cpu/cpu.cfs_period_us": "100",
			"memory/memory.limit_in_bytes": "1000", "memory/memory.stat": "shmem 50\ntotal_rss 200\ntotal_shmem 50",
		}, cgroup.Limits{Cores: 1.5, Memory: 1000, Free: 750}},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}}
		for path, text := range c.files {
			root["sys/fs/cgroup/"+path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroup.Read(root); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestTheGoMemoryLimitFollowsTheCgroupUnlessItIsSet(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	for _, c := range []struct {
		env          string
		memory, want int64
	}{{"", 4 << 30, 3 << 30}, {"off", 4 << 30, math.MaxInt64}, {"", cgroup.Unlimited, math.MaxInt64}} {
		t.Setenv("GOMEMLIMIT", c.env)
		cgroup.Limits{Memory: c.memory}.LimitGoMemory()
		if got := debug.SetMemoryLimit(math.MaxInt64); got != c.want {
			t.Errorf("%+v: the limit is %d", c, got)
		}
	}
}
