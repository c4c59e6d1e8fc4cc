package statesql

import (
	"context"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/jobspec"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// keyOnly is the column of a collection or window, whose entries only show that the key exists.
const keyOnly = -1

// functionRows produces a row for each key that has any state of a function.
type functionRows struct {
	source   *source
	spec     *functions.FunctionSpec
	encoders []encoder
	columns  map[uint16]int // by the ID of the values, for states that keys do not share
	former   []string       // by column: the name of a migration's source, or ""

	values, collections []functions.StateSpec // that a task can be asked for
}

func functionTable(s *source, spec *functions.FunctionSpec) sqlquery.Table {
	f := &functionRows{source: s, spec: spec, columns: map[uint16]int{}}
	t := sqlquery.Table{
		Name: spec.Type.String(), Kind: "function", Description: "One row per key.",
		Columns: []sqlquery.Column{text(sqlquery.KeyColumn, "")}, Keyed: true, Scan: f.scan,
	}
	for _, state := range spec.States {
		at := keyOnly
		if !statequery.IsCollection(state.Type) && state.Windows == nil {
			column, encode := valueColumn(state.Name, state.Type)
			at, t.Columns, f.encoders, f.former = len(f.encoders), append(t.Columns, column), append(f.encoders, encode), append(f.former, "")
			if _, retyped := state.Former(); retyped || slices.Contains(spec.Moves, state.Name) {
				f.former[at] = state.Name
			}
			f.values = append(f.values, state)
		} else if state.Windows == nil && !state.Shared() {
			f.collections = append(f.collections, state)
		}
		if id, known := stored.ValuesID(&s.Dictionary, spec.Type, &state); known && !state.Shared() {
			f.columns[id] = at
		}
	}
	return t
}

// askTask returns the row of a key from its task. If known is false, read the files.
func (f *functionRows) askTask(ctx context.Context, key []byte) (values [][]byte, exists, known bool) {
	present := func(v []byte) bool { return v != nil }
	values, known = f.source.shortcut.read(ctx, f.spec.Type, key, f.values)
	if !known || slices.ContainsFunc(values, present) {
		return values, known, known
	}
	collections, known := f.source.shortcut.read(ctx, f.spec.Type, key, f.collections)
	exists = slices.ContainsFunc(collections, present)
	return values, exists, exists || known && jobspec.WindowState(f.spec.States) < 0 // a task has no index of a key's windows
}

func (f *functionRows) scan(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
	if len(f.columns) == 0 {
		return nil
	}
	former := slices.Clone(f.former)
	add := func(key []byte, values [][]byte) error {
		rows.Text(key)
		for i, value := range values {
			if value == nil {
				rows.Null()
				continue
			}
			if f.encoders[i](rows, value); former[i] != "" {
				f.source.warn("some values of %s await migration, and are still in the column %q; see weir state migrate", f.spec.Type, former[i])
				former[i] = ""
			}
		}
		return rows.End()
	}
	if values, exists, known := f.askTask(ctx, key); exists {
		return add(key, values)
	} else if known {
		return nil
	}
	filter, values := stored.Filter{IDs: maps.Keys(f.columns), Owner: key}, make([][]byte, len(f.encoders))
	byKey := pivot{seed: maphash.MakeSeed()}
	return f.source.scan(ctx, filter, func(group stored.Group) error {
		for e := range group {
			if len(f.columns) > 1 || len(values) != 1 || e.Item != nil {
				byKey.add(e.Owner, f.columns[e.State], e.Value)
				continue
			}
			values[0] = e.Value // the function's only state, so the entry is a whole row
			if err := add(e.Owner, values); err != nil {
				return err
			}
		}
		return byKey.drain(values, add)
	})
}

// pivot collects the values of a key group by key. It refers to the group's memory until drain.
type pivot struct {
	// index has positions in keys, plus 1, by open addressing. Unlike a map, it fits the CPU's cache
	// (scenario sql of tools/internal/bench).
	index []int32
	seed  maphash.Seed
	keys  []pivotKey
	cells []pivotCell
}

type pivotKey struct {
	key  []byte
	cell int32 // the first of a linked list that ends with -1
}

type pivotCell struct {
	value        []byte
	column, next int32
}

func (p *pivot) slot(key []byte) *int32 {
	for at := maphash.Bytes(p.seed, key); ; at++ {
		if slot := &p.index[at&uint64(len(p.index)-1)]; *slot == 0 || string(p.keys[*slot-1].key) == string(key) {
			return slot
		}
	}
}

func (p *pivot) add(key []byte, column int, value []byte) {
	if 2*len(p.keys) >= len(p.index) {
		p.index = make([]int32, max(2, 2*len(p.index)))
		for i := range p.keys {
			*p.slot(p.keys[i].key) = int32(i + 1)
		}
	}
	slot := p.slot(key)
	if *slot == 0 {
		p.keys = append(p.keys, pivotKey{key, -1})
		*slot = int32(len(p.keys))
	}
	if at := *slot - 1; column != keyOnly {
		p.cells = append(p.cells, pivotCell{value, int32(column), p.keys[at].cell})
		p.keys[at].cell = int32(len(p.cells) - 1)
	}
}

// drain calls yield for each key, after putting its values in row.
func (p *pivot) drain(row [][]byte, yield func(key []byte, row [][]byte) error) error {
	for _, k := range p.keys {
		clear(row)
		for at := k.cell; at >= 0; at = p.cells[at].next {
			row[p.cells[at].column] = p.cells[at].value
		}
		if err := yield(k.key, row); err != nil {
			return err
		}
	}
	clear(p.index)
	p.keys, p.cells = p.keys[:0], p.cells[:0]
	return nil
}
