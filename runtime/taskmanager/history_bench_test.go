package taskmanager

import (
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// BenchmarkHistory is BenchmarkEngine's Go guest without history, beside an idle function that has it,
// and with 20 entries for each key. One op is one record.
func BenchmarkHistory(b *testing.B) {
	const keys, last = 10_000, 20
	module := loadGuest(b, guestInGo(b))
	for _, mode := range []string{"off", "beside", "on"} {
		b.Run(mode, func(b *testing.B) {
			source := newDrawn(shape{keys: keys, value: benchValue, fetch: ingress.PollRecords})
			t := benchTaskOf(b, functions.AtLeastOnce, source, module, &module.Description)
			p := t.scope.Plan
			p.HasHistory = mode != "off"
			if mode == "on" {
				p.Functions[p.IDs[benchCounter.String()]].History = &plan.History{HistoryLimit: functions.HistoryLimit{Last: last, KeepFor: time.Hour}}
			}
			fetch := fetcher(b, t)
			for range 3 * last * keys / source.shape.fetch { // keys are drawn at random
				fetch()
			}
			b.ReportAllocs()
			began, records := processor.Time(), 0
			for b.Loop() {
				if records++; records%source.shape.fetch == 0 {
					fetch()
				}
			}
			b.ReportMetric(float64(processor.Time()-began)/float64(records), "cpu-ns/op")
			b.ReportMetric(float64(t.state.Stats().Bytes)/keys, "B/key")
		})
	}
}
