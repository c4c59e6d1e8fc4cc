package integration_test

import (
	"slices"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/weir-run/weir/internal/shared/telemetry"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The task is stuck in its first batch, so it takes no fetch that could report the lag.
func TestLagGrowsWhileTheTaskTakesNoRecords(t *testing.T) {
	onBothKafkaClients(t, 2, func(t *testing.T, k *kafkaInput) {
		reader, stuck := sdkmetric.NewManualReader(), make(chan struct{})
		c := runtimetest.New(t, runtimetest.NewBroker(1, "out", "dead"))
		c.Modules["v1"] = runtimetest.Module{{Type: "t/f", Run: func(c *runtimetest.Call) error {
			if c.Key == "slow" {
				<-stuck
			}
			return nil
		}}}
		c.Configure, c.Meter = k.configure, sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
		c.Start()
		c.Ready()
		release := closer(t, stuck)
		defer release() // before the cleanup of the second Start
		expect := func(records int64, age time.Duration) {
			t.Helper()
			time.Sleep(2 * time.Second)
			view, err := c.Jobs.Job(t.Context(), "job")
			points := collect(t, reader)
			pending, seconds := total(points, "weir.ingress.pendingRecords", telemetry.Ingress, "in"), total(points, "weir.ingress.lag", telemetry.Ingress, "in")
			if err != nil || int64(view.Lag) != records || int64(pending) != records || int(seconds/60) != int(age.Minutes()) {
				t.Fatalf("lag %d, metrics %v records and %v s, error %v; want %d and %v", view.Lag, pending, seconds, err, records, age)
			}
		}
		c.Deploy(c.Job("job", "v1", 1, "t/f"))
		k.write(k.plain, 0, "fast", 1, 2, 3)
		expect(0, 0)
		c.Crash()
		c.Start()
		running(t, c, "job")
		hourOld := slices.Repeat([]int64{time.Now().Add(-time.Hour).UnixMilli()}, 100)
		for round := range int32(6) {
			k.write(k.plain, round%2, "slow", hourOld...)
			expect(100*int64(round+1), time.Hour)
		}
		release()
		expect(0, 0)
	})
}
