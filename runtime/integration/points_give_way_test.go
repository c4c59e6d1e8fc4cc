package integration_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// rewriteAll replaces a state of 10 MiB by one that is larger with each round, and returns the first refusal.
func rewriteAll(c *runtimetest.Cluster, round int) string {
	for key := range 20 {
		if got := c.Call("t/put", strconv.Itoa(key), strconv.Itoa(512<<10+round<<10)); got.Status != 204 {
			return got.Problem.Detail
		}
	}
	time.Sleep(10 * time.Second)
	return ""
}

func pointNumbers(u undoer) (numbers []uint64) {
	list, err := u.Jobs.RestorePoints(u.t.Context(), "job")
	u.ok(list, err)
	for _, p := range list.Points {
		numbers = append(numbers, p.Checkpoint)
	}
	return numbers
}

func TestAutomaticPointsGiveWayToAGrowingJob(t *testing.T) {
	const quota = 48 << 20
	for _, release := range []string{"0.6.0", "0.7.0"} {
		t.Run(release, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, growing)
				u := undoer{c, t}
				limitDefault(t, c, functions.Quota{Storage: quota})
				var refusal string
				var requested, newest uint64
				for version := 0; version < 8 && refusal == ""; version++ {
					name := fmt.Sprint("build", version)
					c.Modules[name] = growing
					job := c.Job("job", name, 1)
					job.Compatibility = release
					c.Deploy(job)
					newest = slices.Max(append(pointNumbers(u), 0))
					if refusal = rewriteAll(c, version); version == 0 {
						requested, _ = strconv.ParseUint(u.keep(), 10, 64)
						refusal = rewriteAll(c, version)
					}
				}
				kept := pointNumbers(u)
				if !slices.Contains(kept, requested) || !slices.Contains(kept, newest) {
					t.Fatalf("points %v lack the requested %d or the newest %d", kept, requested, newest)
				}
				command := fmt.Sprintf("weir restore-points delete job %d --tenant default", requested)
				if release == "0.6.0" {
					if !strings.Contains(refusal, command) || !strings.Contains(refusal, fmt.Sprintf("(%d, %d, ", kept[0], kept[1])) {
						t.Fatalf("with points %v, the refusal is %q", kept, refusal)
					}
					return
				}
				if used := defaultUsage(t, c).Used.Storage; refusal != "" || used > quota || len(kept) > 3 {
					t.Fatalf("refusal %q, %d bytes used, points %v", refusal, used, kept)
				}
				events, err := c.Jobs.Events(t.Context(), "job", 0, false)
				if u.ok(events, err); strings.Count(fmt.Sprint(events), "needed its room") != 8-len(kept) {
					t.Errorf("of 8 points %v remain, after the events %v", kept, events)
				}
				for key := 20; refusal == "" && key < 100; key++ { // now the state itself grows
					if got := c.Call("t/put", strconv.Itoa(key), strconv.Itoa(1<<20)); got.Status != 204 {
						refusal = got.Problem.Detail
					}
				}
				if kept = pointNumbers(u); !slices.Equal(kept, []uint64{requested, newest}) || !strings.Contains(refusal, command) {
					t.Fatalf("with points %v, the refusal is %q", kept, refusal)
				}
				u.restore(newest)
			})
		})
	}
}
