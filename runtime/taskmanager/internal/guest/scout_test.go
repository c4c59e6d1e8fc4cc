package guest

import "testing"

func TestAScoutThatCostsMoreThanItSparesIsLeftOutForAWhile(t *testing.T) {
	var s scout
	const cheap, dear, batch = 1000, 100 * tripFuel, 1000
	for i, step := range []struct {
		entries       int
		scouted       int64
		paused, pause int
	}{{64, cheap, 0, 0}, {64, dear, scoutPause, scoutPause}, {64, dear, 2 * scoutPause, 2 * scoutPause}, {0, cheap, 0, 2 * scoutPause}, {64, cheap, 0, scoutPause}} {
		s.paused = 0
		if s.record(step.entries, step.scouted, batch); s.paused != step.paused || s.pause != step.pause {
			t.Errorf("step %d: left out for %d batches, and for %d the last time", i, s.paused, s.pause)
		}
	}
}
