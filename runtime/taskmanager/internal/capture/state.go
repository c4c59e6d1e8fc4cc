package capture

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/statefun"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/sdk/window"
	"github.com/weir-run/weir/statestore"
)

// States records the address's state before and after writes, which must not be applied yet. Only
// the first call has an effect. r may be nil.
func (r *Record) States(writes []statestore.Entry) error {
	if r == nil || r.hasStates {
		return nil
	}
	r.hasStates = true
	values := make([]statestore.Entry, len(r.function.States))
	for i, id := range r.function.States {
		values[i] = statestore.Entry{Group: r.scope.GroupOf(r.key), State: id, Hash: functions.Hash(r.key), Key: r.key}
	}
	if err := r.state.Read(r.scope.Now, values); err != nil {
		return err
	}
	for i := range values {
		if r.function.Specs[i].Windows != nil { // stored as entries
			continue
		}
		after := &values[i]
		for w := range writes {
			if writes[w].State == values[i].State {
				after = &writes[w]
			}
		}
		r.change(&r.function.Specs[i], &values[i], after)
	}
	return r.entries(writes)
}

// entries records the written entries of collections, which may be too large to read whole.
func (r *Record) entries(writes []statestore.Entry) error {
	var before, after []statestore.Entry
	var specs []*functions.StateSpec
	for _, w := range writes {
		spec := r.collection(w.State)
		if spec == nil || spec.Windows != nil && !isPane(&w, spec.Windows) {
			continue
		}
		earlier := slices.IndexFunc(after, func(e statestore.Entry) bool { return e.State == w.State && bytes.Equal(e.Key, w.Key) })
		switch {
		case earlier >= 0: // it was cleared and set again
			after[earlier] = w
		case len(after) == sectionBytes/itemBytes:
			r.invocation.Omitted++
		default:
			before = append(before, statestore.Entry{Group: w.Group, State: w.State, Hash: w.Hash, Key: w.Key})
			after, specs = append(after, w), append(specs, spec)
		}
	}
	if err := r.state.Read(r.scope.Now, before); err != nil {
		return err
	}
	for i := range before {
		r.change(specs[i], &before[i], &after[i])
	}
	return nil
}

// collection returns the map, list or window state whose entries have a state ID, or nil.
func (r *Record) collection(state uint16) *functions.StateSpec {
	f := r.function
	if f.Windows != nil && state == f.States[f.WindowState]|functions.MapEntries {
		return &f.Specs[f.WindowState]
	}
	for i, c := range f.Maps {
		if state == c.State|functions.MapEntries {
			return &f.Specs[len(f.States)+i]
		}
	}
	return nil
}

// isPane reports whether an entry of a window state holds the contents of an open window.
func isPane(e *statestore.Entry, spec *functions.Windows) bool {
	_, key, _ := functions.SplitMapEntry(e.Key)
	id, ok := window.ParseID(key)
	return ok && !id.Kept() && !id.Internal(spec)
}

// pane replaces the value of a window entry with its accumulator, and returns the entry's name.
func pane(e *statestore.Entry) []byte {
	_, id, _ := functions.SplitMapEntry(e.Key)
	number := int64(binary.BigEndian.Uint64(id)) // see window.ID.Append
	if chunk, _ := binary.Uvarint(id[8:]); chunk > 0 {
		return fmt.Appendf(nil, "pane %d, chunk %d", number, chunk)
	}
	var p window.Pane
	if p.Parse(number, e.Value); p.Exists {
		e.Value = p.Data
	}
	return fmt.Appendf(nil, "pane %d", number)
}

func (r *Record) change(spec *functions.StateSpec, before, after *statestore.Entry) {
	if h := r.history; h != nil {
		if spec.Type == functions.RemoteStateType {
			r.remoteChanges(before.Value, after.Value)
		}
		if !h.watched && (spec.Type == functions.RemoteStateType || !differ(before, after)) {
			return
		}
	}
	r.item(&r.stateBytes, func() {
		c, kind := wire.StateChange{Name: spec.Name, Type: spec.Type}, spec.Type
		if keyKind, valueKind, ok := functions.MapType(kind); ok {
			_, key, _ := functions.SplitMapEntry(after.Key)
			if n, ok := functions.ParseMapNumber(key); ok && (keyKind == "int64" || keyKind == functions.List) {
				key = strconv.AppendInt(nil, n, 10)
			}
			c.Entry, kind = r.payload(key), valueKind
		} else if spec.Windows != nil {
			pane(before)
			c.Entry = r.payload(pane(after))
		}
		c.Before, c.After = r.value(kind, before), r.value(kind, after)
		c.Changed = differ(before, after)
		r.invocation.States = append(r.invocation.States, c)
	})
}

func differ(before, after *statestore.Entry) bool {
	return before.Present != after.Present || after.Present && !bytes.Equal(before.Value, after.Value)
}

func (r *Record) value(kind string, e *statestore.Entry) *wire.Payload {
	switch {
	case !e.Present:
		return nil
	case (kind == "int64" || functions.Aggregated(kind)) && len(e.Value) == 8:
		return &wire.Payload{Text: strconv.FormatInt(int64(binary.LittleEndian.Uint64(e.Value)), 10), Size: 8}
	case kind == functions.RemoteStateType && len(e.Value) <= sectionBytes:
		return r.payload(remoteJSON(e.Value, r.scope.Cutoff()))
	}
	return r.payload(e.Value)
}

// remoteJSON returns a remote function's values as a JSON object, or else the stored bytes.
func remoteJSON(stored []byte, now int64) []byte {
	var values statefun.Values
	if values.Decode(stored, now) != nil {
		return stored
	}
	byName := map[string]any{}
	for _, v := range values {
		byName[string(v.Name)] = v.Readable()
	}
	if text, err := json.Marshal(byName); err == nil {
		return text
	}
	return stored
}
