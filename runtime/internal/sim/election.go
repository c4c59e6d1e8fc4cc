package sim

import (
	"slices"
	"time"
)

const (
	// leaseTime is how long a lease lasts behind its last renewal, by the clock of the election: a few times in a run.
	leaseTime = 900 * time.Millisecond
	// renewals is how often its holder renews it in that time, by its own clock.
	renewals = 3
	// earlyLapse is every how many steps something goes wrong with a lease ahead of the job's first epoch, which takes some dozens.
	earlyLapse = 40
)

// lease is the place of the leader, as the election has it. Whoever has lost it hears so when it asks for the next renewal, or looks into the storage, and then ends.
type lease struct {
	holder *process
	until  time.Time
}

// tenure is what a JobManager does to keep its lease.
type tenure struct {
	next   time.Time     // when it asks again
	every  time.Duration // as long as its clock takes for a part of leaseTime
	paused time.Time     // until then it stands still: nothing comes from it, or to it
}

// grant gives the lease of a network to a JobManager.
func (p *process) grant(leader *process) {
	now := time.Now()
	p.lease = lease{leader, now.Add(leaseTime)}
	leader.tenure = tenure{next: now.Add(leaseTime / renewals), every: leaseTime / renewals}
}

// elect follows time: leases are renewed, who is refused ends, and when the lease has run out one that stands by is chosen.
func (w *world) elect() {
	p, now := w.front.Load(), time.Now()
	if w.epochs == 0 && w.left["takeovers"] > 0 && w.random.IntN(earlyLapse) == 0 {
		w.left["takeovers"]--
		w.lapse()
	}
	for _, leader := range slices.Clone(p.leaders) {
		if leader.outvoted.Load() {
			w.scheduler.note("jobmanager %d has seen that another one leads", leader.number)
			w.depose(p, leader)
			continue
		}
		for t := &leader.tenure; !t.next.After(now); t.next = t.next.Add(t.every) {
			if leader != p.lease.holder || t.next.After(p.lease.until) {
				w.scheduler.note("jobmanager %d has lost its lease", leader.number)
				w.depose(p, leader)
				break
			}
			p.lease.until = t.next.Add(leaseTime)
		}
	}
	if now.After(p.lease.until) {
		w.scheduler.note("the lease has run out, and %d believe that they lead", len(p.leaders))
		w.reach("election")
		if len(p.leaders) > 0 && w.epochs == 0 {
			w.reach("rival before the first epoch")
		}
		w.appoint(p)
	}
}

// lapse has something go wrong with the lease, which may cost its holder the lead.
func (w *world) lapse() {
	p := w.front.Load()
	holder := p.lease.holder
	if holder.dead.Load() {
		return
	}
	switch t := &holder.tenure; w.random.IntN(4) {
	case 0:
		w.scheduler.note("jobmanager %d is killed", holder.number)
		w.depose(p, holder)
	case 1:
		d := time.Duration(w.random.Int64N(int64(4 * leaseTime)))
		w.scheduler.note("jobmanager %d stands still for %v", holder.number, d)
		t.paused = time.Now().Add(d)
		t.next = t.next.Add(d) // its clock too, as when a machine is suspended
	case 2:
		t.every *= time.Duration(2 + w.random.IntN(15))
		w.scheduler.note("the clock of jobmanager %d is slow: it renews every %v", holder.number, t.every)
	case 3:
		w.scheduler.note("the clock of the election jumps ahead")
		p.lease.until = time.Now().Add(-time.Nanosecond)
	}
}

// stands says that something waits for a JobManager which stands still.
func (w *world) stands(op *pending) bool {
	return !w.calm && slices.ContainsFunc(w.front.Load().leaders, func(leader *process) bool {
		return time.Now().Before(leader.tenure.paused) && (op.process == leader || op.process == w.front.Load() && slices.Contains(op.between[:], leader.ends[1].Name()))
	})
}
