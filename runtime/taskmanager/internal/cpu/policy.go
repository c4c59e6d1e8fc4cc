package cpu

import (
	"slices"
	"time"
)

const (
	// turnLength is how long a task works before it offers its core to others.
	turnLength = time.Millisecond
	// shortTurn replaces it for hurryFor after a quiet namespace has woken, because each goroutine that
	// its request passes through may wait for a turn to end. Short turns cost about 5% of throughput.
	shortTurn, hurryFor = 250 * time.Microsecond, 50 * time.Millisecond
	// longestTurn limits how far the yielder extends a turn, so that it ends within its lease.
	longestTurn = lease / 4
	// lease is how long a turn lasts without a renewal. A task that takes longer is probably blocked,
	// so its core goes to another. It is also the most that one turn is charged.
	lease = 10 * time.Millisecond
)

// policy decides which tasks hold the cores. It has no clock, lock or goroutine: each event takes the
// current time, and calls ticket.grant for each turn that starts.
//
// A free core goes to the waiting namespace that has used the least time, and to the task that has
// waited longest in it. A namespace that is well below the highest use is quiet, and does not wait. Its
// task runs at once, and the surplus ends with the next turn that ends.
type policy struct {
	cores   int
	holders []*ticket
	waiting []*namespace  // those with a line, in the order of arrival
	highest time.Duration // of all namespace.used
	hurry   time.Duration // until when turns are short
}

// namespace is the account of one namespace.
type namespace struct {
	name    string
	tasks   int           // that have joined
	used    time.Duration // total length of its turns, raised by policy.enqueue
	holders int
	line    []*ticket // waiting tasks, oldest first
}

// ticket represents a task.
type ticket struct {
	namespace *namespace
	grant     func()
	since     time.Duration // start of its turn
	length    time.Duration // of its turn
	stint     time.Duration // worked since it was last at the end of the line
}

// credit is the most that a namespace can save by using less than the others. It bounds how long the
// others wait once that namespace becomes busy.
func (p *policy) credit() time.Duration { return time.Duration(p.cores) * lease }

// request asks for a turn for a task that has none.
func (p *policy) request(t *ticket, now time.Duration) {
	n := t.namespace
	quiet := len(n.line) == 0 && n.holders < p.cores && n.used <= p.highest-p.credit()/2
	t.stint = 0
	p.enqueue(t, len(n.line))
	if quiet {
		p.hurry = now + hurryFor
		p.start(n, now)
	}
	p.fill(p.cores, now)
}

// renew ends a task's turn and asks for the next. If a processor is idle although all cores are
// held, some holder is waiting for the disk, so one more task may run.
func (p *policy) renew(t *ticket, now time.Duration, idleProcessor bool) {
	limit := p.cores
	if idleProcessor {
		limit = max(limit, len(p.holders)+1)
	}
	p.end(t, now)
	place := 0 // after a short turn, because switching between a namespace's tasks only empties caches
	if t.stint >= turnLength {
		t.stint, place = 0, len(t.namespace.line)
	}
	p.enqueue(t, place)
	p.fill(limit, now)
}

// release ends a task's turn, unless that has expired.
func (p *policy) release(t *ticket, now time.Duration) {
	p.end(t, now)
	p.fill(p.cores, now)
}

// expire ends the turns that have outlasted their lease.
func (p *policy) expire(now time.Duration) {
	for len(p.holders) > 0 && now-p.holders[0].since >= lease { // the oldest is first
		p.end(p.holders[0], now)
	}
	p.fill(p.cores, now)
}

func (p *policy) enqueue(t *ticket, place int) {
	n := t.namespace
	n.used = max(n.used, p.highest-p.credit())
	if len(n.line) == 0 {
		p.waiting = append(p.waiting, n)
	}
	n.line = slices.Insert(n.line, place, t)
}

// fill starts turns until limit tasks have one, or none waits.
func (p *policy) fill(limit int, now time.Duration) {
	for len(p.holders) < limit && len(p.waiting) > 0 {
		next := p.waiting[0]
		for _, n := range p.waiting[1:] {
			if n.used < next.used {
				next = n
			}
		}
		p.start(next, now)
	}
}

// start gives a turn to the first task in a namespace's line.
func (p *policy) start(n *namespace, now time.Duration) {
	t := n.line[0]
	n.line = remove(n.line, t)
	if len(n.line) == 0 {
		p.waiting = remove(p.waiting, n)
	}
	n.holders++
	p.holders = append(p.holders, t)
	t.since, t.length = now, turnLength
	if now < p.hurry {
		t.length = shortTurn
	}
	t.grant()
}

func (p *policy) end(t *ticket, now time.Duration) {
	if !slices.Contains(p.holders, t) {
		return
	}
	p.holders = remove(p.holders, t)
	n := t.namespace
	n.holders--
	n.used += min(now-t.since, lease)
	t.stint += now - t.since
	p.highest = max(p.highest, n.used)
}

// remove deletes an element in place, so that the lists stop allocating once they have grown.
func remove[T comparable](list []T, element T) []T {
	i := slices.Index(list, element)
	return slices.Delete(list, i, i+1)
}
