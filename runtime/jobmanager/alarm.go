package jobmanager

import "time"

// alarm is a master's only timer. It fires at the earliest time that any component asked for, so a
// component that is woken early must ask again.
type alarm struct {
	timer     *time.Timer
	next      time.Time // zero if no wake-up is pending
	notBefore time.Time // end of the delay before the next attempt
}

func newAlarm() *alarm { return &alarm{timer: time.NewTimer(time.Hour)} }

// wakeBy makes the timer fire no later than at.
func (a *alarm) wakeBy(at time.Time) {
	if a.next.IsZero() || at.Before(a.next) {
		a.next = at
		a.timer.Reset(time.Until(at))
	}
}

// reset must be called after the timer fires.
func (a *alarm) reset() { a.next = time.Time{} }

// delay starts the delay before the next attempt.
func (a *alarm) delay(d time.Duration) {
	a.notBefore = time.Now().Add(d)
	a.wakeBy(a.notBefore)
}

// delayElapsed reports whether the delay is over. If it is not, the timer is set again.
func (a *alarm) delayElapsed() bool {
	if time.Now().Before(a.notBefore) {
		a.wakeBy(a.notBefore)
		return false
	}
	return true
}
