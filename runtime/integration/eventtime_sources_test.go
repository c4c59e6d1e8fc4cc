package integration_test

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

func TestFilteredRecordsMoveTheWatermarkAndTombstonesDoNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := wired(t, rollup, func(config *taskmanager.Config) {
			open := config.Ingress
			config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
				return format.Wrap(r.Spec, nil, slog.Default(), func() (router.Ingress, error) { return open(r) })
			}
		})
		job := rollupJob(c, 2, functions.Watermark{})
		job.Ingresses[0].Topics[0].Decoding = functions.Decoding{Filter: "value < 10", EventTime: "value"}
		c.Deploy(job)
		for _, value := range [][]byte{[]byte("5"), nil, []byte("6"), []byte("100")} {
			settlesOn(t, c)
			for _, key := range []byte(allPartitions) {
				c.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte{key}, Value: value, Time: time.Now()})
			}
		}
		settlesOn(t, c, "8@99")
		if view, err := c.Jobs.Job(t.Context(), job.Name); err != nil || view.P99Millis > 60_000 {
			t.Errorf("latency is %v ms (%v); it must not count from the event time", view.P99Millis, err)
		}
	})
}

func TestRemoteFunctionsAfterStepsPassEventTimesOn(t *testing.T) {
	withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
		w.Modules["timed"] = runtimetest.Module{
			{Type: "t/step", Step: true, Run: func(c *runtimetest.Call) error { c.Send("", "k", []byte("send t/local")); return nil }},
			{Type: "t/local", EventTime: &functions.EventTimeSpec{}, Run: func(c *runtimetest.Call) error {
				c.Put("t/out", c.Key, fmt.Append(nil, c.Key, c.Time))
				return nil
			}},
		}
		versions, err := w.Jobs.Versions(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		job := w.Job("job", "timed", 2, "t/a")
		job.Egresses[0].ID, job.Ingresses[0].Topics[0].Steps = "t/out", typeNames(t, "t/step")
		job.Modules = append(job.Modules, versions[0].Spec.Modules[1:]...)
		w.Deploy(job)
		produceAt(w.Cluster, "a", 1, 2, 2, 3)
		settlesOn(t, w.Cluster, "k1", "k2", "k2", "k3")
	})
}

// testdata/savepoint-v1-event-time holds rollup after this input, with timers in both stages.
func TestWatermarksAndTimersOfAStoredSavepointAreRestored(t *testing.T) {
	forKeyGroups(t, func(t *testing.T, groups int) {
		onEveryBackend(t, rollup, func(t *testing.T, b *backed) {
			c := b.Cluster
			produceAt(c, allPartitions, 5, 55)
			produceAt(c, "abc", 100)
			bringSavepoint(t, c, "testdata/savepoint-v1-event-time")
			from(t, c, withKeyGroups(rollupJob(c, 3, functions.Watermark{}), groups), "moved")
			produceAt(c, "d", 54, 100)
			settlesOn(t, c, "late@54", "8@99")
		})
	})
}
