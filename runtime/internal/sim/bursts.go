package sim

import (
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
)

// The job "tickets" gets bursts of records for few keys, so it reads them in large polls that run key
// by key. Each record has its number among those of its key, which the function checks.
const (
	ticketsJob   = "tickets"
	ticketsTopic = "sim-tickets"
	ticketType   = "tickets/gate"

	// turnRecords is scaled down like the bursts, so that a large poll takes several turns.
	turnRecords = 3
	burstPoll   = 16
)

// ticketModel has the number of records of each key. It belongs to the scheduler's goroutine.
type ticketModel [4]int

func tickets() *sideJob {
	return &sideJob{
		name: ticketsJob, namespace: "default", topic: ticketsTopic, target: ticketType, gated: true, committed: (*world).checkTickets,
		module: func(*world, int) runtimetest.Module {
			return runtimetest.Module{{Type: ticketType, States: []string{sideState}, Run: takeTicket}}
		},
		configure: func(w *world, job *functions.Job) { job.Parallelism = 1 + w.plan.parallelism/4 },
	}
}

// takeTicket stores the record's number, or what was wrong with it.
func takeTicket(c *runtimetest.Call) error {
	last, err := strconv.Atoi(string(c.States[0]))
	switch {
	case err != nil && c.States[0] != nil:
	case string(c.Value) == strconv.Itoa(last+1):
		c.Set(0, c.Value)
	default:
		c.Set(0, fmt.Appendf(nil, "record %s after record %d", c.Value, last))
	}
	return nil
}

func (p *plan) prepareBursts(r *rand.Rand) {
	p.prepareSideJob(r)
	p.compatibility, p.gated = functions.Release070, true
}

func (w *world) produceBurst() {
	n := 40 + w.random.IntN(60)
	w.scheduler.note("produce a burst of %d tickets", n)
	for range n {
		key := w.random.IntN(len(w.tickets))
		w.tickets[key]++
		w.logs.produceTo(ticketsTopic, 0, Record{Key: fmt.Sprint("gate-", key), Value: strconv.Itoa(w.tickets[key])})
	}
}

// checkTickets checks that each key has had its records once and in order.
func (w *world) checkTickets(c, _ *sideCommit) {
	var taken uint64
	for _, key := range c.keys() {
		n, err := strconv.ParseUint(c.values[key], 10, 64)
		if err != nil {
			w.violate("key-order", "%s has had %s", key, c.values[key])
		}
		taken += n
	}
	if c.Totals != nil && c.Parallelism == 1 && c.Totals.Ingresses[ticketsTopic].Delivered > taken {
		w.reach("barrier in a large poll") // nothing else queues the messages of one task
	}
}

func (w *world) ticketsComplete() bool {
	c := w.sides.latest(ticketsJob)
	for key, n := range w.tickets {
		if n > 0 && (c == nil || c.values[fmt.Sprint("gate-", key)] != strconv.Itoa(n)) {
			return false
		}
	}
	return true
}
