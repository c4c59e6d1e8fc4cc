package statesql

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/sqlquery"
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
	id, known := c.source.Dictionary.StateID(c.state.Function, c.state.State)
	if !known {
		return nil
	}
	if values, ok := c.source.shortcut.read(ctx, c.state.Function, key, []functions.StateSpec{{Name: c.state.State, Type: c.kind}}); ok {
		return c.addParts(rows, key, values[0])
	}
	lookup := key != nil
	if c.state.Broadcast() { // updates reach this copy first
		key = functions.CopyKeys(c.source.Manifest.KeyGroups)[0]
	}
	wanted := func(e *statestore.Entry) bool { return e.State == id|functions.MapEntries && selects(key, owner(e)) }
	if c.keys != functions.List && !lookup { // a lookup must have the same order as from a task
		return c.source.scan(ctx, key, wanted, func(e statestore.Entry) error { return c.add(rows, &e, 0) }, nil)
	}
	return scanByKey(ctx, c.source, key, wanted, func(entries []statestore.Entry) error {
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
		if err := c.add(rows, &statestore.Entry{Key: functions.AppendMapEntry(nil, key, entry), Value: value}, position); err != nil {
			return err
		}
		parts = rest
	}
	return nil
}

func (c *collectionRows) add(rows *sqlquery.Rows, e *statestore.Entry, position int) error {
	key, entry, _ := functions.SplitMapEntry(e.Key)
	switch {
	case !c.state.Shared():
		rows.Text(key)
	case !c.state.Broadcast():
		rows.Int(int64(e.Group))
	}
	switch number, _ := functions.ParseMapNumber(entry); c.keys {
	case functions.List:
		rows.Int(int64(position))
	case "int64":
		rows.Int(number)
	default:
		rows.Text(entry)
	}
	c.encode(rows, e.Value)
	return rows.End()
}

// scanByKey visits the sorted map entries of each state and key together.
func scanByKey(ctx context.Context, s *source, key []byte, wanted func(*statestore.Entry) bool, visit func([]statestore.Entry) error) error {
	var group []statestore.Entry
	return s.scan(ctx, key, wanted, func(e statestore.Entry) error {
		group = append(group, e)
		return nil
	}, func() error {
		slices.SortFunc(group, func(a, b statestore.Entry) int {
			if a.State != b.State {
				return int(a.State) - int(b.State)
			}
			return bytes.Compare(a.Key, b.Key)
		})
		for from, to := 0, 0; from < len(group); from = to {
			for to < len(group) && group[to].State == group[from].State && bytes.Equal(owner(&group[to]), owner(&group[from])) {
				to++
			}
			if err := visit(group[from:to]); err != nil {
				return err
			}
		}
		group = group[:0]
		return nil
	})
}
