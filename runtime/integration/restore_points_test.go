package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func (u undoer) restoreKey(at any) uint64 {
	return mustRestoreKeys(u.t, u.Cluster, functions.TypeName{Namespace: "t", Name: "counter"}, at, "ann").Undo
}

func TestATimeNeverSelectsReplacedState(t *testing.T) {
	for name, rewrite := range map[string]func(undoer, string){
		"job": func(u undoer, at string) { u.restore(at) },
		"key": func(u undoer, at string) { u.restoreKey(at) },
	} {
		t.Run(name, func(t *testing.T) {
			undoTest(t, counter, func(u undoer) {
				u.Deploy(u.Job("job", "v1", 1))
				u.responds("t/counter", "1", "1")
				point := u.keep()
				u.responds("t/counter", "10", "11")
				rewrite(u, point)
				u.Crash()
				u.Start()
				u.Ready()
				time.Sleep(2 * time.Minute)
				for range 300 { // until the log no longer has the result
					u.Call("t/counter", "bob", "1")
				}
				selected := u.restore("1m ago").Point.Checkpoint
				u.responds("t/counter", "0", "1")
				u.ok(nil, u.Jobs.DeleteRestorePoint(u.t.Context(), "job", selected))
				u.refuses(jobmanager.RestoreRequest{At: "1m ago"}, "its result is not kept")
				u.refuses(jobmanager.RestoreRequest{At: "1m"}, `did you mean "1m ago"`)
			})
		})
	}
}

func TestRestorePointInUseIsNotThinnedOut(t *testing.T) {
	undoTest(t, counter, func(u undoer) {
		u.Deploy(u.Job("job", "v1", 1))
		u.responds("t/counter", "1", "1")
		point := u.keep()
		u.responds("t/counter", "1", "2")
		u.restoreKey(point)
		u.responds("t/counter", "2", "3")
		source := u.restoreKey(point)
		for range 23 {
			time.Sleep(time.Second)
			u.Call("t/counter", "ann", "1")
			u.restoreKey(source)
		}
		u.responds("t/counter", "0", "3")
	})
}

func TestRestorePointOutlivesAShorterKeepFor(t *testing.T) {
	undoTest(t, counter, func(u undoer) {
		brief := u.Job("job", "v1", 1)
		brief.RestorePoints.KeepFor = 5 * time.Second
		u.Deploy(brief)
		u.responds("t/counter", "1", "1")
		u.Deploy(u.Job("job", "v1", 1))
		point := u.keep()
		u.responds("t/counter", "1", "2")
		undo := u.restore("").Undo
		time.Sleep(time.Minute)
		list, err := u.Jobs.RestorePoints(u.t.Context(), "job")
		if p := list.Points; err != nil || len(p) < 2 || fmt.Sprint(p[len(p)-2].Checkpoint) != point || p[len(p)-1].Checkpoint != undo {
			u.t.Fatalf("got %+v, %v; want %s and %d last", p, err, point, undo)
		}
	})
}

func TestRestorePlanNamesAnIngressThatWouldSkipRecords(t *testing.T) {
	undoTest(t, counter, func(u undoer) {
		u.Deploy(u.Job("job", "v1", 1))
		u.responds("t/counter", "1", "1")
		reading := u.Job("job", "v1", 1, "t/counter")
		reading.Ingresses[0].Start.Type = "latest"
		u.Deploy(reading)
		if lost := fmt.Sprint(u.restore("").Lost); !strings.Contains(lost, "earliest or date, not latest") {
			u.t.Error(lost)
		}
	})
}
