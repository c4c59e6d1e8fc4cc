package cgroup_test

import (
	"testing"
	"testing/fstest"

	"github.com/weir-run/weir/internal/base/cgroup"
)

func TestLowMemory(t *testing.T) {
	for _, c := range []struct {
		meminfo, limit string
		want           bool
	}{
		{"", "max", false},
		{"MemTotal: 1000 kB\nMemAvailable: 99 kB", "max", true},
		{"MemTotal: 1000 kB\nMemAvailable: 101 kB", "2000", false},
		{"MemTotal: 100000000 kB\nMemAvailable: 2000000 kB", "max", false},
		{"MemTotal: 1000 kB\nMemAvailable: 900 kB", "1000", true},
	} {
		root := fstest.MapFS{
			"proc/meminfo": {Data: []byte(c.meminfo)}, "proc/self/cgroup": {Data: []byte("0::/")},
			"sys/fs/cgroup/memory.max": {Data: []byte(c.limit)}, "sys/fs/cgroup/memory.stat": {Data: []byte("anon 950")},
		}
		if got := cgroup.LowMemory(root); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
