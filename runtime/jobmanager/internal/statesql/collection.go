package statesql

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/statestore"
)

// collectionRows produces a row for each entry of a map or list.
type collectionRows struct {
	source *source
	state  functions.StateKey
	kind   string
	keys   string // the type of map keys, or functions.List
	encode encoder
}

func collectionTable(s *source, state functions.StateKey, kind string) sqlquery.Table {
	keys, values, _ := functions.MapType(kind)
	value, encode := valueColumn("value", values)
	c := &collectionRows{s, state, kind, keys, encode}
	t := sqlquery.Table{Name: state.Function.String() + "." + state.State, Kind: "map", Description: "One row per entry.", Scan: c.scan}
	switch {
	case state.Broadcast():
	case state.Shared():
		t.Columns = append(t.Columns, integer("key_group", ""))
	default:
		t.Columns, t.Keyed = append(t.Columns, text(sqlquery.KeyColumn, "")), true
	}
	entry, _ := valueColumn("map_key", keys)
	if keys == functions.List {
		t.Kind, entry = "list", integer("position", "index in the list, from 0")
	}
	t.Columns = append(t.Columns, entry, value)
	return t
}

func (c *collectionRows) scan(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
	spec := functions.StateSpec{Name: c.state.State, Type: c.kind}
	id, known := stored.ValuesID(&c.source.Dictionary, c.state.Function, &spec)
	if !known {
		return nil
	}
	if values, ok := c.source.shortcut.read(ctx, c.state.Function, key, []functions.StateSpec{spec}); ok {
		return c.addParts(rows, key, values[0])
	}
	lookup := key != nil
	if c.state.Broadcast() { // updates reach this copy first
		key = functions.CopyKeys(c.source.Manifest.KeyGroups)[0]
	}
	filter := stored.Filter{IDs: slices.Values([]uint16{id}), Owner: key}
	if c.keys != functions.List && !lookup { // a lookup must have the same order as from a task
		return c.source.scan(ctx, filter, stored.Each(func(e *stored.Entry) error { return c.add(rows, e, 0) }))
	}
	return scanByKey(ctx, c.source, filter, func(entries []stored.Entry) error {
		for i := range entries {
			if err := c.add(rows, &entries[i], i); err != nil {
				return err
			}
		}
		return nil
	})
}

// addParts adds the entries that a task has returned.
func (c *collectionRows) addParts(rows *sqlquery.Rows, key, parts []byte) error {
	for position := 0; len(parts) > 0; position++ {
		entry, rest, _ := functions.NextPart(parts)
		value, rest, ok := functions.NextPart(rest)
		if !ok {
			return errors.New("the task returned an incomplete entry")
		}
		if err := c.add(rows, &stored.Entry{Entry: statestore.Entry{Value: value}, Owner: key, Item: entry}, position); err != nil {
			return err
		}
		parts = rest
	}
	return nil
}

func (c *collectionRows) add(rows *sqlquery.Rows, e *stored.Entry, position int) error {
	switch {
	case !c.state.Shared():
		rows.Text(e.Owner)
	case !c.state.Broadcast():
		rows.Int(int64(e.Group))
	}
	switch number, _ := functions.ParseMapNumber(e.Item); c.keys {
	case functions.List:
		rows.Int(int64(position))
	case "int64":
		rows.Int(number)
	default:
		rows.Text(e.Item)
	}
	c.encode(rows, e.Value)
	return rows.End()
}

// scanByKey visits the sorted map entries of each state and key together.
func scanByKey(ctx context.Context, s *source, f stored.Filter, visit func([]stored.Entry) error) error {
	var all []stored.Entry
	return s.scan(ctx, f, func(group stored.Group) (err error) {
		all = all[:0]
		for e := range group {
			all = append(all, *e)
		}
		slices.SortFunc(all, func(a, b stored.Entry) int { return cmp.Or(cmp.Compare(a.State, b.State), bytes.Compare(a.Key, b.Key)) })
		for from, to := 0, 0; from < len(all) && err == nil; from = to {
			for to < len(all) && all[to].State == all[from].State && bytes.Equal(all[to].Owner, all[from].Owner) {
				to++
			}
			err = visit(all[from:to])
		}
		return err
	})
}
