package sim

import (
	"slices"
	"time"
)

// outage ends every process for seconds or hours. Producers continue meanwhile, so the next process
// finds a backlog and overdue timers.
func (w *world) outage() bool {
	if !w.established() {
		return false
	}
	w.endAll()
	w.stayDown(pick(w.random, 2*time.Second, 10*time.Second, time.Minute, 2*time.Hour))
	w.begin()
	return true
}

func (w *world) endAll() {
	for _, p := range slices.Clone(w.processes) {
		w.end(p, false)
	}
	w.wish = nil
}

// stayDown lets a period pass, during which some of the offline operations happen.
func (w *world) stayDown(period time.Duration) {
	const parts = 4
	w.scheduler.note("outage of %v", period)
	for range parts {
		if w.operate(func(op *operation) bool { return op.offline }) {
			w.reach("input during an outage")
		}
		time.Sleep(period / parts)
		w.scheduler.settle()
	}
}
