package sim

import (
	"maps"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/workload"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// checkAccounting compares a checkpoint's totals with the broker's records before its positions.
func (w *world) checkAccounting(m *checkpoint.Manifest) {
	var got, want checkpoint.Totals
	err := w.allPositions(m, func(p router.Position) error {
		for offset := range p.Offset {
			want.AddIngress(accountOf(p.Ingress), w.outcome(p.Partition, offset))
		}
		return nil
	})
	if err != nil {
		w.violate("accounting", "manifest %d: %v", m.Number, err)
	}
	if m.Totals != nil {
		for id, n := range m.Totals.Ingresses {
			if n != (checkpoint.IngressTotals{}) {
				got.AddIngress(accountOf(id), n)
			}
		}
		got.Incomplete = m.Totals.Incomplete
	}
	if got.Incomplete || !maps.Equal(got.Ingresses, want.Ingresses) {
		w.violate("accounting", "manifest %d has the totals %+v, but its positions imply %+v", m.Number, m.Totals, want.Ingresses)
	}
}

// accountOf merges the ingress IDs between which redeploy moves topics.
func accountOf(ingress string) string {
	if ingress == workload.Inputs || ingress == Orders {
		return "in"
	}
	return ingress
}

// outcome returns how one record must be counted.
func (w *world) outcome(p router.Partition, offset int64) checkpoint.IngressTotals {
	var r parcelRecord
	if p.Topic == parcelsTopic {
		r = w.logs.parcels[p.ID][offset]
	}
	n := checkpoint.IngressTotals{Read: 1}
	switch {
	case r.kind == validRecord:
		n.Delivered = 1
	case !r.invalid():
		n.Filtered = 1
	case w.plan.parcels.invalid == functions.InvalidSkip:
		n.Skipped = 1
	default:
		n.DeadLettered = 1
	}
	return n
}
