package statesql

import (
	"context"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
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
		items, complete := statequery.Items(values[0])
		if !complete {
			return errors.New("the task returned an incomplete entry")
		}
		return c.add(rows, &stored.Entry{Owner: key}, items...)
	}
	lookup := key != nil
	if c.state.Broadcast() { // updates reach this copy first
		key = functions.CopyKeys(c.source.Manifest.KeyGroups)[0]
	}
	filter := stored.Filter{IDs: slices.Values([]uint16{id}), Owner: key}
	if c.keys != functions.List && !lookup { // a lookup must have the same order as from a task
		return c.source.scan(ctx, filter, stored.Each(func(e *stored.Entry) error { return c.add(rows, e, statequery.Item{Key: e.Item, Value: e.Value}) }))
	}
	return c.source.scan(ctx, filter, func(group stored.Group) error {
		for _, ofKey := range statequery.Collections(group) {
			if err := c.add(rows, &ofKey.Entry, ofKey.Items...); err != nil {
				return err
			}
		}
		return nil
	})
}

// add adds items that have the owner and the key group of e.
func (c *collectionRows) add(rows *sqlquery.Rows, e *stored.Entry, items ...statequery.Item) error {
	for position, item := range items {
		switch {
		case !c.state.Shared():
			rows.Text(e.Owner)
		case !c.state.Broadcast():
			rows.Int(int64(e.Group))
		}
		switch number, _ := functions.ParseMapNumber(item.Key); c.keys {
		case functions.List:
			rows.Int(int64(position))
		case "int64":
			rows.Int(number)
		default:
			rows.Text(item.Key)
		}
		c.encode(rows, item.Value)
		if err := rows.End(); err != nil {
			return err
		}
	}
	return nil
}
