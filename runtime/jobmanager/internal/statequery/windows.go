package statequery

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// OpenWindow is an item of a window state's value: a window, a pane of overlapping windows, or a
// failed firing.
type OpenWindow struct {
	Start        string `json:"start"`
	End          string `json:"end"`
	Accumulator  any    `json:"accumulator,omitempty"`
	Messages     any    `json:"messages,omitempty"`
	FailedFiring any    `json:"failedFiring,omitempty"`

	From, To time.Time `json:"-"` // Start and End
}

// windowEntries are the stored entries of one address.
type windowEntries map[window.ID][]byte

// parts returns the chunks of a pane, followed by its own data.
func (e windowEntries) parts(p *window.Pane) (parts [][]byte) {
	for chunk := range min(p.Chunks, int64(len(e))) {
		parts = append(parts, e[window.ID{Pane: p.Number, Chunk: chunk + 1}])
	}
	return append(parts, p.Data)
}

// panes returns the failed firings, and then the panes in order.
func (e windowEntries) panes(spec *functions.Windows) (panes []window.Pane) {
	for _, id := range slices.SortedFunc(maps.Keys(e), func(a, b window.ID) int { return cmp.Compare(a.Pane, b.Pane) }) {
		var p window.Pane
		if p.Parse(id.Pane, e[id]); p.Exists && id.Chunk == 0 && !id.Internal(spec) {
			panes = append(panes, p)
		}
	}
	return panes
}

func windowEntriesOf(panes []Item) windowEntries {
	entries := windowEntries{}
	for i := range panes {
		if id, ok := window.ParseID(panes[i].Key); ok {
			entries[id] = panes[i].Value
		}
	}
	return entries
}

// whole returns the result of panes with each one's chunks joined into its Data, and with one pane
// for each session of a full window.
func (e windowEntries) whole(spec *functions.Windows) (whole []window.Pane) {
	for panes := e.panes(spec); len(panes) > 0; panes = panes[1:] {
		p := panes[0]
		switch parts := e.parts(&p); {
		case window.ID{Pane: p.Number}.Kept():
			p.Data = bytes.Join(parts, nil)
		case spec.Full:
			for ; spec.Kind == abi.WindowSession && len(panes) > 1 && panes[1].First <= p.Last+spec.Size; panes = panes[1:] {
				p.Last, parts = panes[1].Last, append(parts, e.parts(&panes[1])...)
			}
			p.Data = bytes.Join(parts, []byte(","))
		}
		p.Chunks = 0
		whole = append(whole, p)
	}
	return whole
}

// OpenWindows decodes the entries of one address's window state.
func OpenWindows(spec *functions.Windows, panes []Item) []OpenWindow {
	o, windows := windowOperator(spec), []OpenWindow{}
	for _, p := range windowEntriesOf(panes).whole(spec) {
		var w OpenWindow
		switch {
		case window.ID{Pane: p.Number}.Kept():
			w.FailedFiring = readable("json", p.Data)
		case spec.Full:
			w.Messages = readableMessages(p.Data)
		default:
			w.Accumulator = readable("json", p.Data)
		}
		w.From, w.To = o.Bounds(&p)
		w.Start, w.End = boundsText(o, &p)
		windows = append(windows, w)
	}
	return windows
}

// windowOperator returns an operator for Bounds. Unless this release can run the windows, the bounds
// are the times of a pane's messages.
func windowOperator(spec *functions.Windows) *window.Operator {
	if spec == nil || window.Validate(spec) != nil {
		spec = &functions.Windows{Kind: abi.WindowCount}
	}
	return &window.Operator{Spec: spec}
}

func readableMessages(list []byte) any { return readable("json", fmt.Appendf(nil, "[%s]", list)) }

func boundsText(o *window.Operator, p *window.Pane) (start, end string) {
	from, to := o.Bounds(p)
	return from.Format(time.RFC3339Nano), to.Format(time.RFC3339Nano)
}

// windowValue returns the API form of a window state, whose entries are as for Items.
func windowValue(spec functions.StateSpec, entries []byte) StateValue {
	v := StateValue{Name: spec.Name, Type: spec.Type, Windows: spec.Windows.Layout()}
	panes, _ := Items(entries)
	if windows := OpenWindows(spec.Windows, panes); len(windows) > 0 {
		v.Stored, _ = json.Marshal(windows) // it holds only strings, bytes and valid JSON
		v.Present, v.Value = true, json.RawMessage(v.Stored)
	}
	return v
}

// paneOperator returns the operator for a pane that is in one of two snapshots.
func paneOperator(e *stored.Entry, from, to *Snapshot) *window.Operator {
	return windowOperator(cmp.Or(to.Windows[e.Function], from.Windows[e.Function]))
}

// describePane completes v for an entry of a window state. It returns false if only the operator's
// bookkeeping differs.
func (v *ValueDiff) describePane(d *checkpoint.Difference, item []byte, o *window.Operator) bool {
	id, ok := window.ParseID(item)
	if !ok || id.Internal(o.Spec) || id.Kept() && id.Chunk > 0 {
		return false
	}
	from, before := windowEntry(o, id, d.Before)
	to, after := windowEntry(o, id, d.After)
	name := cmp.Or(from, to)
	if to != "" && to != name {
		name += " -> " + to
	}
	v.State, v.Before, v.After = v.State+"["+name+"]", before, after
	return from != to || !reflect.DeepEqual(before, after)
}

// windowEntry returns the name and the readable value of a stored entry, which may be nil.
func windowEntry(o *window.Operator, id window.ID, stored []byte) (name string, value any) {
	if stored == nil {
		return "", nil
	}
	var p window.Pane
	if p.Parse(id.Pane, stored); id.Chunk > 0 { // a chunk does not store its times
		p = window.Pane{Number: id.Pane, First: id.Pane * o.Spec.Size, Last: id.Pane * o.Spec.Size}
	}
	start, end := boundsText(o, &p)
	switch name = start + "/" + end; {
	case id.Kept():
		return name + ", failed firing", "kept for a redrive"
	case id.Chunk > 0 && o.Spec.Kind == abi.WindowCount:
		return fmt.Sprintf("pane %d, part %d", id.Pane, id.Chunk), readableMessages(stored)
	case id.Chunk > 0:
		return fmt.Sprintf("%s, part %d", name, id.Chunk), readableMessages(stored)
	case o.Spec.Full || !json.Valid(p.Data):
		return name, readableMessages(p.Data)
	}
	return name, json.RawMessage(p.Data)
}
