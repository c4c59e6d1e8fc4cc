package taskmanager

import (
	"github.com/weir-run/weir/runtime/taskmanager/internal/exchange"
	"github.com/weir-run/weir/runtime/taskmanager/internal/ingress"
	"github.com/weir-run/weir/runtime/taskmanager/internal/queue"
	"github.com/weir-run/weir/runtime/taskmanager/internal/timers"
)

// lateMillis is how late delayed messages may be before the ingress waits for them: behind an outage, what comes from there would have
// them fall ever further behind.
const lateMillis = 1000

// sendDue sends the delayed messages that are due, the earliest first, as far as there is room. Each leaves the state in the
// step in which it is sent, so that both are in the same epoch. Batches are empty when it begins.
//
// Timers pass the mailbox by, and parked messages come back ahead of it. Both wait until what came back before, which is all up to
// t.woken, has run; then timers go first. So none overtakes an older one of its address that was parked, and functions that fail all
// the time do not keep timers out. A full mailbox takes late messages once all has run that it held at the last ones, up to t.lap:
// those who keep it full do not keep them out, and it does not grow by them.
func (t *task) sendDue() error {
	if t.queue.Released() > 0 {
		return nil
	}
	for range ingress.PollRecords / timers.Burst {
		if t.timers.Due() > t.scope.Now || !t.takesMessages() && !t.takesLate() {
			break
		}
		var room [timers.Burst]timers.Alarm
		rang, err := t.executor.Fire(t.timers.Next(t.scope.Now, room[:]))
		if err != nil {
			return err
		}
		t.lap = t.queue.End()
		if rang { // the batches run before the next timers
			break
		}
	}
	return t.timers.Prune(t.state, t.scope.Now)
}

// takesLate tells that delayed messages are late, and may come though the mailbox is full or much is parked.
func (t *task) takesLate() bool { return t.timers.Due() <= t.scope.Now-lateMillis && t.roomForLate() }

// roomForLate tells that late messages may come. One address that fails, and for which peers send all that they have credit for, does
// not keep those of others out: as much again may be parked of late ones.
func (t *task) roomForLate() bool {
	return t.queue.Position() >= t.lap && t.queue.ParkedBytes() < 2*queue.ParkedLimit+t.scope.Tasks*exchange.Window() && t.drains()
}
