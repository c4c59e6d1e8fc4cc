package ingress

import (
	"encoding/binary"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/erased"
	"github.com/weir-run/weir/runtime/internal/offsets"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/steps"
	"github.com/weir-run/weir/sdk/abi"
)

// replayFilter drops the records that a restore reads again, if their address was erased after the
// job first read them.
type replayFilter struct {
	ledger *erased.Ledger // nil if nothing is skipped
	plan   *plan.Plan
	ends   map[router.Position]int64 // by log, the highest offset of any erasure

	active bool            // the current fetch may have such records
	log    router.Position // of the current fetch, without an offset
}

// SkipErased sets the erasures that a replay must respect. Call it before the first poll.
func (rd *Reader) SkipErased(ledger *erased.Ledger) {
	rd.Replayer.SkipErased(ledger)
	ledger = ledger.Only(func(e *erased.Erasure) bool { return e.Skip })
	if len(ledger.Erasures) > 0 {
		rd.replay = replayFilter{ledger: ledger, plan: rd.Scope.Plan, ends: map[router.Position]int64{}}
	}
}

func (f *replayFilter) begin(fetch *router.Fetch) {
	if f.ledger == nil {
		return
	}
	f.log = router.Position{Partition: fetch.Partition, TopicID: fetch.Next.TopicID}
	end, known := f.ends[f.log]
	if !known {
		for _, e := range f.ledger.Erasures {
			end = max(end, offsets.Furthest(f.plan.Job, e.Positions, f.log))
		}
		f.ends[f.log] = end
	}
	f.active = len(fetch.Records) > 0 && fetch.Records[0].Offset < end || len(fetch.Rejected) > 0 && fetch.Rejected[0].Offset < end
}

func (f *replayFilter) end() { f.active = false }

// drops reports whether an address must not get the record at an offset of the current fetch.
func (f *replayFilter) drops(function functions.TypeName, key []byte, offset int64) bool {
	return slices.ContainsFunc(f.ledger.Of(function, key), func(e *erased.Erasure) bool {
		return offset < offsets.Furthest(f.plan.Job, e.Positions, f.log)
	})
}

// dropsForTargets is drops for every target of a route.
func (f *replayFilter) dropsForTargets(route *plan.Route, key []byte, offset int64) bool {
	for i, target := range route.Targets {
		stored := key
		if route.RemoteNames != nil {
			stored = route.Key(i, key)
		}
		if !f.drops(f.plan.Functions[target].Name, stored, offset) {
			return false
		}
	}
	return len(route.Targets) > 0
}

// skips reports whether no function may get a record.
func (f *replayFilter) skips(route *plan.Route, r *router.Record) bool {
	if len(route.Steps) > 0 {
		return f.drops(f.plan.Functions[route.Steps[0]].Name, keyOf(route, r), r.Offset)
	}
	return f.dropsForTargets(route, keyOf(route, r), r.Offset)
}

// skipsInvalid also tries the record's own key, by which an erasure finds its dead letter.
func (f *replayFilter) skipsInvalid(route *plan.Route, r *router.Record) bool {
	return f.skips(route, r) || f.drops(functions.TypeName{}, r.Key, r.Offset)
}

// skipsOutputs reports whether the steps have turned an input only into messages that are dropped.
func (f *replayFilter) skipsOutputs(route *plan.Route, outputs []steps.Element, input int, offset int64) bool {
	return route.ByKey() && !slices.ContainsFunc(outputs, func(e steps.Element) bool {
		return e.Input == input && !f.dropsForTargets(route, e.Key, offset)
	})
}

func offsetOf(m *functions.Message) int64 {
	return int64(binary.LittleEndian.Uint64(abi.Coordinates(m.Ext)[4:]))
}
