package coordinator

import "time"

// Throttled sets the shortest time between triggers, for any interval, until the next Throttled.
// A Gap of 0 lifts it. It does not delay an epoch that was Asked for.
type Throttled struct{ Gap time.Duration }

// pacer spaces out the epochs that tasks want.
type pacer struct {
	throttle time.Duration
}

// paced returns the time of the next epoch, which would be due without a limit.
func (c *Coordinator) paced(due time.Time) time.Time {
	if len(c.asked) > 0 {
		return due
	}
	return later(due, c.last.Add(c.pace.throttle))
}
