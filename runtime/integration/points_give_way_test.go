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
				command := fmt.Sprintf("weir restore-points delete job %d --namespace default", requested)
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

func TestTheLastUndoPointStaysWhateverItsReason(t *testing.T) {
	undoTest(t, growing, func(u undoer) {
		job := u.Job("job", "v1", 1)
		job.Compatibility = "0.7.0"
		u.Deploy(job)
		rewriteAll(u.Cluster, 0)
		source, put := u.keep(), functions.TypeName{Namespace: "t", Name: "put"}
		u.Call("t/put", "0", "1")
		u.Call("t/put", "1", "1")
		u.ok(u.Jobs.Cancel(u.t.Context(), "job")) // so the result of one edit is the undo point of the next
		first := mustRestoreKeys(u.t, u.Cluster, put, source, "0").Undo
		time.Sleep(time.Second)
		last := mustRestoreKeys(u.t, u.Cluster, put, source, "1").Undo
		u.ok(u.Jobs.Resume(u.t.Context(), "job"))
		limitDefault(u.t, u.Cluster, functions.Quota{Storage: 30 << 20})
		for key := range 100 {
			u.Call("t/put", strconv.Itoa(key), strconv.Itoa(1<<20))
		}
		time.Sleep(10 * time.Second)
		if kept := pointNumbers(u); !slices.Contains(kept, last) {
			u.t.Fatalf("points %v lack %d, which undoes the edit after %d", kept, last, first)
		}
	})
}

func TestAPointThatIsMostlyOverwrittenValuesIsCompacted(t *testing.T) {
	const size = 200 << 10
	module := runtimetest.Module{{Type: "t/swap", States: []string{"blob"}, Run: func(c *runtimetest.Call) error {
		c.Reply(c.States[0][:min(len(c.States[0]), 2)])
		c.Set(0, slices.Concat(c.Value, make([]byte, size)))
		return nil
	}}}
	undoTest(t, module, func(u undoer) {
		limitDefault(u.t, u.Cluster, functions.Quota{Storage: 100 << 20})
		u.Deploy(u.Job("job", "v1", 2))
		var kept []string
		for n := 10; n < 90; n++ {
			u.Call("t/swap", "ann", strconv.Itoa(n))
			if n == 30 || n == 31 { // they share their obsolete values
				kept = append(kept, u.keep())
			}
		}
		if used := defaultUsage(u.t, u.Cluster); used.Used.Storage > 6*size {
			u.t.Fatalf("a value of %d bytes and two points take %+v", size, used.Stored)
		}
		u.Crash()
		u.Start()
		u.Ready()
		for i, point := range kept {
			u.restore(point)
			u.responds("t/swap", "00", strconv.Itoa(30+i))
		}
	})
}
