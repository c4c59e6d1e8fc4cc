package monitor

import (
	"sync"
	"time"
)

// activity is what a task does at a moment.
type activity int

const (
	busy activity = iota
	backpressured
	idle
	activityN
)

// rateWindow is the shortest period over which a rate is computed, so that two collectors in quick
// succession see the same value.
const rateWindow = time.Second

// clock accumulates the time that a task spends on each activity.
type clock struct {
	mu     sync.Mutex // guards all fields
	doing  activity
	since  time.Time // start of the current activity; zero before the task runs
	totals [activityN]time.Duration
	window struct {
		at     time.Time
		totals [activityN]time.Duration
		rates  [activityN]float64
	}
}

func (c *clock) start(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.since, c.window.at = now, now
}

// turn begins another activity.
func (c *clock) turn(to activity, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.totals[c.doing] += now.Sub(c.since)
	c.doing, c.since = to, now
}

// spent is the time of one activity.
type spent struct {
	total     time.Duration
	perSecond float64 // in milliseconds
}

// read returns the totals up to now, and updates the rates if their window has ended.
func (c *clock) read(now time.Time) (all [activityN]spent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.IsZero() {
		return all
	}
	totals := c.totals
	totals[c.doing] += now.Sub(c.since)
	if passed := now.Sub(c.window.at); passed >= rateWindow {
		for i := range totals {
			c.window.rates[i] = float64(totals[i]-c.window.totals[i]) / float64(passed) * 1000
		}
		c.window.at, c.window.totals = now, totals
	}
	for i := range all {
		all[i] = spent{total: totals[i], perSecond: c.window.rates[i]}
	}
	return all
}
