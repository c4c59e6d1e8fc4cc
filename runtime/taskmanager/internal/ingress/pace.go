package ingress

import (
	"cmp"

	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
)

// pollFuel is the work that one poll should cause at most: 50 ms at the sandbox's nominal rate.
const pollFuel = 200_000_000

// pace shrinks the polls of a task with slow functions, because requests and barriers wait for all
// records of a poll. It counts fuel rather than time, so a busy machine or a slow state backend does
// not shrink the batches of fast functions.
type pace struct {
	fuel, invocations uint64 // the task's totals at the last estimate
	records           int    // that fit in pollFuel; 0 before the first estimate
	large             int    // like records, but up to the size of a large poll
	fitting           int    // records whose changes fit in memory; 0 if there is no such limit
	read              int    // records that the task has polled
}

// limit returns the number of records for the next poll. The first polls have one batch each,
// because the cost of a record is still unknown.
func (p *pace) limit() int {
	if p.records == 0 && p.read < PollRecords {
		return min(batch.MaxMessages, p.most())
	}
	return p.most()
}

func (p *pace) most() int { return min(cmp.Or(p.records, PollRecords), cmp.Or(p.fitting, PollRecords)) }

// LimitPolls lowers the number of records that run at once, for functions that write large values.
func (rd *Reader) LimitPolls(records int64) { rd.pace.fitting = int(min(max(records, 1), PollRecords)) }

// observe takes the task's totals, and makes a new estimate after a poll's worth of work.
func (p *pace) observe(fuel, invocations uint64) {
	if spent, calls := fuel-p.fuel, invocations-p.invocations; spent >= pollFuel || calls >= PollRecords {
		p.fuel, p.invocations = fuel, invocations
		p.large = int(max(1, min(calls*pollFuel/max(spent, 1), largeTurns*PollRecords)))
		p.records = min(p.large, PollRecords)
	}
}

// slow reports whether a full poll would exceed pollFuel.
func (p *pace) slow() bool { return p.records > 0 && p.records < PollRecords }
