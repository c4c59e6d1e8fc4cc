package window

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

// address drives an Operator as a host does. Messages are numbers, and an accumulator lists them.
type address struct {
	t               *testing.T
	op              Operator
	entries, writes map[ID][]byte
	timers          []pendingTimer
	results         []string
	merges          bool // the function has a merge handler
}

type pendingTimer struct {
	Timer
	clock Clock
	due   int64
}

func newAddress(t *testing.T, spec abi.Windows) *address {
	if err := spec.Validate(); err != nil {
		t.Fatal(err)
	}
	a := &address{t: t, entries: map[ID][]byte{}, writes: map[ID][]byte{}}
	a.op = Operator{Spec: &spec, Store: a, Watermark: -1}
	return a
}

func (a *address) Read(values [][]byte, from ID, n int) [][]byte {
	for i := range n {
		if _, written := a.writes[from.Plus(i)]; written {
			a.t.Fatalf("read of %v after a buffered write", from.Plus(i))
		}
		values = append(values, a.entries[from.Plus(i)])
	}
	return values
}

func (a *address) Write(id ID, value []byte) { a.writes[id] = bytes.Clone(value) }

func (a *address) SetTimer(t Timer, clock Clock, due int64) {
	if parsed, ok := ParseTimer(t.Append(nil)); !ok || parsed != t {
		a.t.Fatalf("timer %v is read back as %v", t, parsed)
	}
	a.CancelTimer(t)
	a.timers = append(a.timers, pendingTimer{t, clock, due})
	slices.SortStableFunc(a.timers, func(x, y pendingTimer) int { return int(x.due - y.due) })
}

func (a *address) CancelTimer(t Timer) {
	a.timers = slices.DeleteFunc(a.timers, func(p pendingTimer) bool { return p.Timer == t })
}

func (a *address) flush() {
	maps.Copy(a.entries, a.writes)
	maps.DeleteFunc(a.entries, func(_ ID, value []byte) bool { return value == nil })
	clear(a.writes)
}

func (a *address) add(message int, timestamp int64) {
	t := a.op.Time(timestamp)
	if a.op.Late(t) {
		a.results = append(a.results, fmt.Sprint("late ", message))
		return
	}
	old, data := a.op.Read(a.op.Locate(t)), strconv.Itoa(message)
	if old.Exists && !a.op.Spec.Full {
		data = string(old.Data) + "," + data
	}
	a.op.Add(&old, &Update{Count: 1, First: t, Last: t, Data: []byte(data)})
	a.flush()
	for a.merges && a.op.Bridged() {
		earlier, later, ok := a.op.Unmerged(t)
		if !ok {
			break
		}
		a.op.Merge(&earlier, &later, bytes.Trim(AppendMerge(nil, &earlier, &later), "[]"))
		a.flush()
	}
}

// drain runs the due timers, and returns the results since the last call.
func (a *address) drain() (results []string) {
	for {
		now := [...]int64{EventTime: a.op.Watermark, ProcessingTime: a.op.Now, Immediate: 0}
		i := slices.IndexFunc(a.timers, func(p pendingTimer) bool { return p.due <= now[p.clock] })
		if i < 0 {
			results, a.results = a.results, nil
			return results
		}
		t := a.timers[i].Timer
		a.CancelTimer(t)
		if f := a.op.Expire(t); len(f.Parts) > 0 {
			var r result
			if err := json.Unmarshal(f.AppendJSON(nil), &r); err != nil {
				a.t.Fatal(err)
			}
			a.results = append(a.results, r.String())
		}
		a.flush()
	}
}

func (a *address) expect(want ...string) {
	a.t.Helper()
	if got := a.drain(); !slices.Equal(got, want) {
		a.t.Fatalf("%+v at watermark %d:\n got %q\nwant %q", *a.op.Spec, a.op.Watermark, got, want)
	}
}

func (a *address) expectEmpty() {
	a.t.Helper()
	if len(a.entries)+len(a.timers) > 0 {
		a.t.Fatalf("%+v leaves the entries %v and the timers %v", *a.op.Spec, a.entries, a.timers)
	}
}

type result struct {
	Start, End int64
	Timing     Action
	Parts      []int
}

func (r result) String() string {
	timing := []string{"on-time", "early", "late"}[r.Timing]
	return fmt.Sprintf("%d-%d %s %v", r.Start, r.End, timing, slices.Sorted(slices.Values(r.Parts)))
}
