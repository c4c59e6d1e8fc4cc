package sim

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
)

var errUnacknowledged = errors.New("the broker did not acknowledge the records")

func (p *plan) copyDelivery() functions.Delivery {
	if p.has("atMostOnce") {
		return functions.AtMostOnce
	}
	return functions.AtLeastOnce
}

// SendOnce implements router.OnceSender with one request, which may arrive after its sender died.
func (e *egress) SendOnce(batch []byte, done func(int, error)) {
	var records []router.EgressRecord
	for r, err := range router.EgressRecords(batch) {
		if err != nil {
			panic(fmt.Sprintf("sim: batch of at-most-once output: %v", err))
		}
		records = append(records, *r)
	}
	w := e.process.world
	w.scheduler.add(&pending{
		lane: fmt.Sprintf("%d/once/%s", e.process.number, records[0].Key), what: string(records[0].Value), kind: output, process: e.process,
		late: func() { w.logs.receive(records) },
		happen: func(said verdict) {
			if said != died && said != refuse {
				w.logs.receive(records)
			}
			if said == proceed {
				done(0, nil)
			} else if said != died {
				done(len(records), errUnacknowledged)
			}
		},
	})
}

// judgeAtMostOnce checks that each copy belongs to a committed effect of its own.
func (w *world) judgeAtMostOnce() {
	uncopied := map[Record]int{}
	for _, partition := range w.records(workload.Effects) {
		for _, r := range partition {
			uncopied[r]++
		}
	}
	for _, partition := range w.records(Copies) {
		for _, r := range partition {
			if uncopied[r]--; uncopied[r] < 0 {
				w.violate("at-most-once", "record %q at %s is repeated, or was never committed", r.Value, r.Key)
				return
			}
		}
	}
}
