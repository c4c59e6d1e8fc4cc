package taskmanager

import (
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
)

// BenchmarkWatched compares the throughput of a task that captures a hot key and samples heat with
// that of a plain task. They alternate every few milliseconds, so that noise affects both alike.
func BenchmarkWatched(b *testing.B) {
	module := loadGuest(b, guestInC(b))
	var tasks [2]*testTask
	for i := range tasks {
		tasks[i] = benchTaskOf(b, functions.AtLeastOnce, newDrawn(shape{keys: 1000, value: benchValue, fetch: ingress.PollRecords}), module, &module.Description)
	}
	watched, watch := tasks[1], &wire.Watch{Key: make([]byte, drawnKeyBytes), Lease: time.Hour}
	putKey(watch.Key, 0)
	watched.executor.Capture.Watch(watch, 0, 0)
	watched.executor.Heat.Read(time.Now(), 0, watched.scope.Groups, watched.scope.Groups)
	var took [2]time.Duration
	var ratios []float64
	captured := 0
	for b.Loop() {
		before := took
		for range 20 {
			for i, t := range tasks {
				start := processor.Time()
				t.scope.Steady = took[i].Milliseconds()
				for range 64 {
					if err := t.turn(); err != nil {
						b.Fatal(err)
					}
				}
				t.runCommands()
				t.output.Seal()
				t.state.Seal().Release()
				captured += len(t.executor.Capture.Commit(1, 1, 0))
				took[i] += processor.Time() - start
			}
		}
		ratios = append(ratios, float64(took[0]-before[0])/float64(took[1]-before[1]))
	}
	if captured == 0 {
		b.Fatal("nothing was captured")
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "median-ratio")
	b.ReportMetric(float64(took[0])/float64(took[1]), "total-ratio")
	b.ReportMetric(float64(watched.scope.Stats.Invocations.Load())/took[1].Seconds(), "records/cpu-s")
}
