package sim

import (
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The job "meter" gets so many records at once that it delays its fetches. Each burst also sets a short
// timer, which a lease can hold back. The job counts both.
const (
	meterJob      = "meter"
	readingsTopic = "sim-readings"
	meterType     = "meter/count"
	meterRecords  = 60
)

func meterCounter() *sideJob {
	count := func(c *runtimetest.Call) error {
		if string(c.Value) == "last" {
			c.SendLater(meterType, c.Key, []byte("timer"), 10, "")
		}
		n, _ := strconv.Atoi(string(c.States[0])) // 0 if absent
		c.Set(0, strconv.AppendInt(nil, int64(n+1), 10))
		return nil
	}
	return &sideJob{
		name: meterJob, namespace: "default", topic: readingsTopic, target: meterType,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: meterType, States: []string{sideState}, Run: count}}
		},
		configure: func(w *world, job *functions.Job) {
			job.Compatibility = functions.Release070
			if w.plan.interval > 0 {
				job.Checkpoints.Interval = 100 * time.Millisecond
			}
		},
	}
}

func (w *world) produceReadings() {
	for n := range meterRecords - 1 {
		w.logs.produce(readingsTopic, "m"+strconv.Itoa(n%3), "tick")
	}
	w.logs.produce(readingsTopic, "m"+strconv.Itoa(w.random.IntN(3)), "last")
	w.meterBursts++
	w.scheduler.note("readings %d", w.meterBursts)
}

// meterComplete reports whether every record and timer is counted, and none twice.
func (w *world) meterComplete() bool {
	c, total := w.sides.latest(meterJob), 0
	if c == nil {
		return false
	}
	for _, value := range c.values {
		n, _ := strconv.Atoi(value) // a wrong value gives a wrong total
		total += n
	}
	return total == w.meterBursts*(meterRecords+1)
}
