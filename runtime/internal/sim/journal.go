package sim

import (
	"fmt"
	"slices"
	"strings"
)

// Audit holds what clerks have done against their orders. A message is a Record: the clerk that it is for, and its text.
type Audit struct {
	Check     string // that found something; empty when none did
	Violation string
	Owed      []Record // messages of which nothing has come yet

	rings   int               // delayed messages that came
	caused  []Record          // by orders, and by the lines of the journal
	came    map[Record]int    // into the journal, or as a dead letter
	revoked map[Record]bool   // timers that were taken back; true: too late, perhaps
	fails   map[string]bool   // clerks that get a message which may fail
	armed   map[string]Record // by clerk: the timer that has its token
}

// NewAudit replays a journal, and holds it and the dead letters, both by partition, against the orders. Every message comes once: in the
// journal when it does not fail, in the order of its key and not before it is due; as a dead letter when it does; not at all when it is a timer
// that was taken back.
func NewAudit(orders []Record, journal, dead [][]Record) *Audit {
	a := &Audit{caused: slices.Clone(orders), came: map[Record]int{}, revoked: map[Record]bool{}, fails: map[string]bool{}, armed: map[string]Record{}}
	for _, r := range orders {
		if o := a.parse(r); o.verb == poison || o.verb == stall || o.verb == fuse {
			a.fails[o.to] = true
		}
	}
	a.replay(slices.Concat(journal...))
	for _, r := range slices.Concat(dead...) {
		if o := a.parse(r); o.verb != poison && o.verb != stall {
			a.violate("poison", "%v is a dead letter, and never fails", r)
		}
		a.comes(r)
	}
	for _, r := range a.caused {
		late, revoked := a.revoked[r]
		switch {
		case a.came[r] == 0 && !revoked:
			a.Owed = append(a.Owed, r)
		case a.came[r] > 0 && revoked && !late:
			a.violate("timers", "%v has come, and was taken back", r)
		}
	}
	return a
}

func (a *Audit) violate(check, format string, args ...any) {
	if a.Check == "" {
		a.Check, a.Violation = check, fmt.Sprintf(format, args...)
	}
}

func (a *Audit) parse(r Record) order {
	o, err := parseOrder(r.Value)
	if err != nil {
		a.violate("history", "%v: %v", r, err)
	}
	return o
}

// replay goes through the lines, those of each clerk in their order.
func (a *Audit) replay(lines []Record) {
	counts, last := map[string]int{}, map[string]int{}
	var done []Record
	for _, line := range lines {
		var n int
		var now int64
		if _, err := fmt.Sscan(line.Value, &n, &now); err != nil {
			a.violate("history", "line %v: %v", line, err)
		}
		r := Record{line.Key, strings.TrimPrefix(line.Value, fmt.Sprint(n, now, " "))}
		o := a.parse(r)
		counts[r.Key]++
		switch {
		case o.verb == poison, o.verb == stall && now < o.millis:
			a.violate("poison", "%v has failed, and left a line", r)
		case o.verb == ring && now < o.millis:
			a.violate("timers", "%v has come %d ms early", r, o.millis-now)
		case o.verb != ring && o.id < last[r.Key]:
			a.violate("poison", "order %d has overtaken %v", last[r.Key], r)
		case n != counts[r.Key]:
			a.violate("history", "%v is line %d of its clerk, which has counted %d", r, counts[r.Key], n)
		}
		if o.verb != ring {
			last[r.Key] = o.id
		}
		a.follow(r, o, now)
		done = append(done, r)
	}
	for _, r := range done { // who has caused one may be in a later partition
		a.comes(r)
	}
}

// follow notes what a message does to delayed ones. A timer that is due may be on its way already, behind a message that has failed.
func (a *Audit) follow(r Record, o order, now int64) {
	timer, armed := a.armed[r.Key]
	if armed && (o.verb == arm || o.verb == disarm) {
		a.revoked[timer] = a.fails[r.Key] && a.parse(timer).millis <= now
	}
	if r == timer || o.verb == disarm {
		delete(a.armed, r.Key)
	}
	if o.verb == delay || o.verb == fuse || o.verb == arm {
		later := Record{o.to, o.later(now).String()}
		a.caused = append(a.caused, later)
		if o.verb == arm {
			a.armed[r.Key] = later
		}
	}
}

// comes counts a message.
func (a *Audit) comes(r Record) {
	check := "poison"
	if a.parse(r).verb == ring {
		check = "timers"
		a.rings++
	}
	switch a.came[r]++; {
	case a.came[r] > 1:
		a.violate(check, "%v has come twice", r)
	case !slices.Contains(a.caused, r):
		a.violate(check, "%v has come, and nothing that was committed has caused it", r)
	}
}

// audit is that of the run so far. Over a broker that is not the run's own a part of an epoch may be seen: only what is owed counts before the end.
func (w *world) audit() *Audit {
	if n := len(w.orders) + w.count(Journal) + w.count(Dead); w.audited == nil || n != w.auditedAt {
		w.audited, w.auditedAt = NewAudit(w.orders, w.records(Journal), w.records(Dead)), n
	}
	return w.audited
}
