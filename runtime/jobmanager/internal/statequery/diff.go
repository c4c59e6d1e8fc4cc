package statequery

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/share"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Diff compares two snapshots of a job. Unless yield is nil, it is called with each differing value
// that is not hidden, until it returns false. Declared states are decoded according to types.
func Diff(ctx context.Context, from, to *Snapshot, types map[functions.StateKey]string, yield func(ValueDiff) bool) (CheckpointDiff, error) {
	return compare(ctx, from, to, types, nil, yield)
}

func compare(ctx context.Context, from, to *Snapshot, types map[functions.StateKey]string, canonical checkpoint.Canonical, yield func(ValueDiff) bool) (CheckpointDiff, error) {
	names := &from.Dictionary // one dictionary is a prefix of the other
	if d := &to.Dictionary; len(d.States) > len(names.States) || len(d.Functions) > len(names.Functions) {
		names = d
	}
	values := differ{stored.NewReader(names, stored.Filter{}), names, types, from, to}
	var differs func(*checkpoint.Difference) bool
	var invalid error
	if yield != nil {
		differs = func(d *checkpoint.Difference) bool {
			v, shown, err := values.describe(d)
			invalid = err
			return err == nil && (!shown || yield(v))
		}
	}
	holder := share.Holder{Namespace: from.Namespace}
	if err := from.Pool.scans.Wait(ctx, holder); err != nil {
		return CheckpointDiff{}, err
	}
	defer from.Pool.scans.Release(holder, 0)
	a, b := from.Manifest, to.Manifest
	changes, err := checkpoint.DiffCanonical(ctx, from.Pool.storage, a, b, time.Now().UnixMilli(), canonical, differs)
	if err = cmp.Or(err, invalid); err != nil {
		return CheckpointDiff{}, from.explain(ctx, to.explain(ctx, err))
	}
	diff := CheckpointDiff{From: a.Number, To: b.Number, States: []StateDiff{}}
	for id, c := range changes {
		kind, state, err := values.reader.Lookup(id)
		if err != nil {
			return CheckpointDiff{}, err
		}
		if kind == stored.History { // it describes changes of state, and is not one
			continue
		}
		s := StateDiff{State: kind.Name, Added: c.Added, Changed: c.Changed, Removed: c.Removed, Same: c.Same, Bytes: c.Bytes}
		if state != nil {
			s.Function, s.State = state.Function.String(), state.State
			if id != state.ID {
				s.State += " (entries)"
			}
		}
		diff.States = append(diff.States, s)
	}
	slices.SortFunc(diff.States, func(a, b StateDiff) int {
		return cmp.Or(cmp.Compare(a.Function, b.Function), cmp.Compare(a.State, b.State))
	})
	return diff, nil
}

// differ describes the differences between two snapshots.
type differ struct {
	reader   *stored.Reader
	names    *functions.Dictionary
	types    map[functions.StateKey]string
	from, to *Snapshot
}

// describe decodes one difference. shown is false if only bookkeeping differs.
func (f *differ) describe(d *checkpoint.Difference) (v ValueDiff, shown bool, err error) {
	if kind, _, err := f.reader.Lookup(d.State); err != nil || kind.Hidden || kind == stored.IndexPage || kind == stored.Journal {
		return v, false, err
	}
	e := stored.Entry{Entry: statestore.Entry{State: d.State, Key: []byte(d.Key)}}
	if err := f.reader.Classify(&e); err != nil {
		return v, false, err
	}
	v = ValueDiff{Function: e.Function.String(), KeyView: keyView(string(e.Owner)), group: d.Group}
	if e.Declared == nil {
		v.State = fmt.Sprintf("%s[%s]", e.Kind.Name, forJSON(string(e.Item)))
		if v.Before, err = readableFields(e, d.Before); err == nil {
			v.After, err = readableFields(e, d.After)
		}
		return v, true, err
	}
	v.State = e.Declared.State
	valueType := f.types[e.Declared.StateKey]
	if id := int(e.Declared.ID); e.Kind == stored.Value && id < len(f.names.Types) { // in a restore point, the name may have had another type
		valueType = cmp.Or(f.names.Types[id], valueType)
	}
	switch {
	case e.Kind == stored.Pane:
		shown = v.describePane(d, e.Item, paneOperator(&e, f.from, f.to))
		return v, shown, nil
	case e.Kind == stored.Run:
		v.Before, v.After = runSummary(d.Before), runSummary(d.After)
		return v, v.Before != v.After, nil
	case e.Item == nil && IsCollection(valueType), e.Kind == stored.BroadcastItem && d.Group != 0:
		return v, false, nil // the items of one copy show the difference
	case e.Item != nil:
		v.State += "[" + MapKeyText(valueType, e.Item) + "]"
		_, valueType, _ = functions.MapType(valueType)
	}
	if d.Before != nil {
		v.Before = readable(valueType, d.Before)
	}
	if d.After != nil {
		v.After = readable(valueType, d.After)
	}
	return v, true, nil
}

// readableFields decodes a value of an entry into its fields by name. It returns nil for nil.
func readableFields(e stored.Entry, value []byte) (any, error) {
	if value == nil {
		return nil, nil
	}
	e.Value = value
	fields, err := e.Fields(time.Now().UnixMilli())
	byName := map[string]any{}
	for i, field := range fields {
		byName[e.Kind.Table.Columns[i].Name] = forJSON(field)
	}
	return byName, err
}

// forJSON replaces a field that JSON cannot hold with its Go notation.
func forJSON(field any) any {
	switch v := field.(type) {
	case string:
		if !utf8.ValidString(v) {
			return strconv.Quote(v)
		}
	case float64:
		if math.IsInf(v, 0) || math.IsNaN(v) {
			return fmt.Sprint(v)
		}
	}
	return field
}
