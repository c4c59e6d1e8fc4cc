package cronio

import (
	"sort"
	"time"

	"github.com/weir-run/weir/functions"
)

// late is how late a run may be without counting as missed: a job that restarts, or has much to do, still delivers each. It is
// Quartz's threshold too.
const late = time.Minute

// owed are the runs behind the position that are delivered now, limit at most, and up to which time this decides. When the first
// of them is later than late, the job has not run, and the schedule says what it makes up for.
func (i *Ingress) owed(now time.Time, limit int) (runs []time.Time, decided time.Time) {
	decided = time.UnixMilli(i.position.Offset)
	if first := i.table.Next(decided); now.Sub(first) > late {
		decided = i.madeUp(decided, now)
		if !first.After(decided) {
			i.log.Warn("skipping missed runs of a schedule", "schedule", i.schedule.ID, "first", first, "before", i.table.Next(decided), "policy", i.schedule.Missed)
		}
	}
	for len(runs) < limit {
		run := i.table.Next(decided)
		if run.IsZero() || run.After(now) {
			break
		}
		runs, decided = append(runs, run), run
	}
	return runs, decided
}

// madeUp is the time behind which runs are made up for after an outage.
func (i *Ingress) madeUp(from, now time.Time) time.Time {
	if i.schedule.Missed == functions.MissedAll {
		return i.lastRuns(from, now, i.schedule.MaxMissed)
	}
	from = i.lastRuns(from, now, 1)
	if last := i.table.Next(from); i.schedule.Missed == functions.MissedSkip && now.Sub(last) > late {
		return last
	}
	return from
}

// lastRuns is the first time, in steps of a second, behind which no more than n runs are due. It does not walk through all of them:
// there may be millions.
func (i *Ingress) lastRuns(from, now time.Time, n int) time.Time {
	steps := int(now.Sub(from)/time.Second) + 1
	return from.Add(time.Second * time.Duration(sort.Search(steps, func(step int) bool {
		run := from.Add(time.Second * time.Duration(step))
		for range n + 1 {
			if run = i.table.Next(run); run.IsZero() || run.After(now) {
				return true
			}
		}
		return false
	})))
}
