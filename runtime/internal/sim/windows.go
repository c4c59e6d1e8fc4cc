package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	windowType = "sim/window"
	// firingOutage is the length of the recurring periods in which firings fail and are retried.
	firingOutage = 200 * time.Millisecond
	earlyTiming  = 1
)

// span identifies a window.
type span struct {
	Key        string
	Start, End int64
}

// firing is a result of a window.
type firing struct {
	span
	Timing int
	IDs    []int // sorted
}

func drawWindows(r *rand.Rand) functions.Windows {
	n := 2 + r.Int64N(10)
	spec := pick(r,
		functions.Windows{Kind: abi.WindowSliding, Size: 2 * n, Slide: 2 * n, Offset: r.Int64N(n)},
		functions.Windows{Kind: abi.WindowSliding, Size: n + r.Int64N(2*n), Slide: n},
		functions.Windows{Kind: abi.WindowSliding, Size: 8 * n, Slide: n}, // uses the pane cache
		functions.Windows{Kind: abi.WindowSession, Size: n},
		functions.Windows{Kind: abi.WindowSession, Size: 2 * n},
		functions.Windows{Kind: abi.WindowSliding, Size: 100 * n, Slide: 100 * n, ProcessingTime: true},
		functions.Windows{Kind: abi.WindowCount, Size: 2, Slide: 2},
	)
	if spec.Full = r.IntN(2) == 0; spec.EventTime() {
		spec.Early, spec.Lateness = pick[int64](r, 0, 0, 300), pick(r, 0, 0, n)
	}
	return spec
}

// modelsLateness reports whether a late parcel's receipt determines its windows: none or all.
func modelsLateness(spec *functions.Windows) bool {
	return spec.Size == spec.Slide && spec.Lateness == 0
}

func (p *parcelPlan) describeWindows(f *functions.FunctionSpec) {
	spec := p.window
	f.States[0].Windows = &spec
	f.Handlers = []functions.HandlerSpec{{Name: abi.HandlerFire, Access: abi.AccessInternal}, {Name: abi.HandlerLate, Access: abi.AccessInternal}}
	if p.merges && spec.Kind == abi.WindowSession && !spec.Full {
		f.Handlers = append(f.Handlers, functions.HandlerSpec{Name: abi.HandlerMerge, Access: abi.AccessInternal})
	}
	if spec.EventTime() {
		f.EventTime = &functions.EventTimeSpec{}
	}
}

// windowPart is an accumulator, which has IDs, or a parcel of a full window.
type windowPart struct {
	ID  int `json:",omitempty"`
	IDs []int
}

// window is the window function. It collects the IDs of parcels.
func (w *world) window(c *runtimetest.Call) error {
	handler := string(abi.PseudoHeader(c.Ext, abi.HeaderHandler))
	switch handler {
	case abi.HandlerFire:
		return w.fire(c)
	case abi.HandlerMerge:
		var pair [2]windowPart
		err := json.Unmarshal(c.Value, &pair)
		c.Set(0, encode(windowPart{IDs: append(pair[0].IDs, pair[1].IDs...)}))
		return err
	}
	r := receipt{Late: handler == abi.HandlerLate}
	if err := json.Unmarshal(c.Value, &r.Parcel); err != nil {
		return err
	}
	c.Put(receiptsEgress, windowType+c.Key, encode(r))
	if r.Late || w.plan.parcels.window.Full {
		return nil
	}
	var sum windowPart
	if c.States[0] != nil {
		if err := json.Unmarshal(c.States[0], &sum); err != nil {
			return err
		}
	}
	c.Set(0, encode(windowPart{IDs: append(sum.IDs, r.Parcel.ID)}))
	return nil
}

func (w *world) fire(c *runtimetest.Call) error {
	var f struct {
		firing
		Parts []windowPart
	}
	if err := json.Unmarshal(c.Value, &f); err != nil {
		return err
	}
	for _, part := range f.Parts {
		if f.IDs = append(f.IDs, part.IDs...); part.ID != 0 {
			f.IDs = append(f.IDs, part.ID)
		}
	}
	f.Key = c.Key
	slices.Sort(f.IDs)
	c.Put(receiptsEgress, windowType+c.Key, encode(receipt{Firing: &f.firing}))
	switch period := c.Now / firingOutage.Milliseconds(); {
	case w.plan.has("redrives") && (period+f.End)%3 != 0 && !w.calm:
		return errTerminal
	case period%5 == 0:
		return errOrdered
	}
	return nil
}

// windowed returns the parcels that belong in windows, by key.
func (l *ledger) windowed() map[string][]parcel {
	byKey := map[string][]parcel{}
	for _, p := range l.parcels {
		if p.Hop = len(p.Route) - 1; p.stop() == stopWindow && !l.receipts[p.visit()].Late {
			_, key := p.address()
			byKey[key] = append(byKey[key], p)
		}
	}
	return byKey
}

// compareWindows describes how the firings differ from a batch computation, or returns "".
func (l *ledger) compareWindows() string {
	spec := &l.world.plan.parcels.window
	got, want := map[span][]int{}, map[span][]int{}
	for _, f := range l.firings {
		if got[f.span] != nil && spec.Kind != abi.WindowCount { // count windows can cover the same times
			return fmt.Sprintf("%+v follows the final result of its window", f)
		}
		if f.Timing != earlyTiming {
			got[f.span] = f.IDs
		}
	}
	windowed := l.windowed()
	for _, key := range slices.Sorted(maps.Keys(windowed)) {
		if spec.EventTime() {
			batchWindows(want, spec, key, windowed[key])
		} else if what := l.comparePartition(spec, key, windowed[key]); what != "" {
			return what
		}
	}
	if spec.EventTime() && !maps.EqualFunc(got, want, slices.Equal) {
		return fmt.Sprintf("the results are %v; want %v", got, want)
	}
	return ""
}

// comparePartition checks windows that depend on arrival: each parcel must be in exactly one, except
// for those of an incomplete count window.
func (l *ledger) comparePartition(spec *functions.Windows, key string, parcels []parcel) string {
	counted := spec.Kind == abi.WindowCount
	for _, f := range l.firings {
		if f.Key != key {
			continue
		}
		before := len(parcels)
		parcels = slices.DeleteFunc(parcels, func(p parcel) bool { return slices.Contains(f.IDs, p.ID) })
		if before-len(parcels) != len(f.IDs) || counted && len(f.IDs) != int(spec.Size) {
			return fmt.Sprintf("%+v repeats a parcel or has the wrong size", f)
		}
	}
	if len(parcels) == 0 || counted && len(parcels) < int(spec.Size) {
		return ""
	}
	return fmt.Sprintf("no result contains %+v", parcels)
}

// batchWindows adds the event-time windows of one key to windows.
func batchWindows(windows map[span][]int, spec *functions.Windows, key string, parcels []parcel) {
	if spec.Kind == abi.WindowSliding {
		for _, p := range parcels {
			for start := p.Time - spec.Size + 1; start <= p.Time; start++ {
				if s := (span{key, start, start + spec.Size}); (start-spec.Offset)%spec.Slide == 0 {
					windows[s] = append(windows[s], p.ID)
				}
			}
		}
		return
	}
	slices.SortFunc(parcels, func(a, b parcel) int { return cmp.Compare(a.Time, b.Time) })
	for len(parcels) > 0 {
		s, ids := span{key, parcels[0].Time, parcels[0].Time}, []int(nil)
		for ; len(parcels) > 0 && parcels[0].Time <= s.End; parcels = parcels[1:] {
			s.End, ids = parcels[0].Time+spec.Size, append(ids, parcels[0].ID)
		}
		slices.Sort(ids)
		windows[s] = ids
	}
}
