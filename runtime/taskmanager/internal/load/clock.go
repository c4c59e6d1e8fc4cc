package load

import (
	"sync"
	"time"
)

// Activity is what a task does at a moment.
type Activity int

const (
	Busy Activity = iota
	Backpressured
	Idle
	Activities // number of activities
)

// rateWindow is the shortest period over which a rate is computed, so that two collectors in quick
// succession see the same value.
const rateWindow = time.Second

// Clock accumulates the time that a task spends on each activity.
type Clock struct {
	mu     sync.Mutex // guards all fields
	doing  Activity
	since  time.Time // start of the current activity; zero before the task runs
	totals [Activities]time.Duration
	window struct {
		at     time.Time
		totals [Activities]time.Duration
		rates  [Activities]float64
	}
}

// Resume records that the task is busy. The first call starts the clock.
func (c *Clock) Resume() { c.turn(Busy) }

// Pause records that the task is waiting: for input if hasRoom is set, otherwise under
// backpressure.
func (c *Clock) Pause(hasRoom bool) {
	if hasRoom {
		c.turn(Idle)
	} else {
		c.turn(Backpressured)
	}
}

func (c *Clock) turn(to Activity) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.IsZero() {
		c.since, c.window.at = now, now
	}
	c.totals[c.doing] += now.Sub(c.since)
	c.doing, c.since = to, now
}

// Totals returns the time spent on each activity up to now.
func (c *Clock) Totals(now time.Time) [Activities]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	totals := c.totals
	if !c.since.IsZero() {
		totals[c.doing] += now.Sub(c.since)
	}
	return totals
}

// Spent is the time of one activity.
type Spent struct {
	Total     time.Duration
	PerSecond float64 // in milliseconds
}

// Read returns the totals up to now, and updates the rates if their window has ended.
func (c *Clock) Read(now time.Time) (all [Activities]Spent) {
	totals := c.Totals(now)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.IsZero() {
		return all
	}
	if passed := now.Sub(c.window.at); passed >= rateWindow {
		for i := range totals {
			c.window.rates[i] = float64(totals[i]-c.window.totals[i]) / float64(passed) * 1000
		}
		c.window.at, c.window.totals = now, totals
	}
	for i := range all {
		all[i] = Spent{Total: totals[i], PerSecond: c.window.rates[i]}
	}
	return all
}
