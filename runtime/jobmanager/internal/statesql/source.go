// Package statesql presents a checkpoint or savepoint as SQL tables, and serves queries over them. See
// [Service]. Each stored.Kind with a decoder is a table.
package statesql

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/stored"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
)

// source is the state that one query sees. Its scans run concurrently.
type source struct {
	*statequery.Snapshot
	id       string // identifies the job's latest checkpoint, or the older one or savepoint
	job      *functions.Job
	now      int64 // decides expiry for the whole query
	shortcut shortcut
	letters  func(context.Context, deadletters.Visitor) error
	release  func()

	mu       sync.Mutex
	warnings []string
}

// tables returns the job's tables. Those of remote functions are found in the state.
func tables(s *source, remote remoteSchema) []sqlquery.Table {
	all, shared := remoteTables(s, remote), map[functions.StateKey]bool{}
	for i := range s.job.Modules {
		if s.job.Modules[i].Remote() {
			continue
		}
		for _, f := range s.job.Modules[i].Description.Functions {
			if f.Workflow != nil {
				continue
			}
			all = append(all, functionTable(s, &f))
			for _, state := range f.States {
				key := functions.StateKey{Function: state.Owner(f.Type), State: state.Name}
				if statequery.IsCollection(state.Type) && state.Windows == nil && !shared[key] {
					shared[key] = true
					all = append(all, collectionTable(s, key, state.Type))
				}
			}
		}
	}
	system := append(workflowTables(s), lettersTable(s), windowsTable(s), historyTable(s))
	for _, kind := range stored.Kinds {
		if kind.Decode != nil {
			system = append(system, kindTable(s, kind))
		}
	}
	byName := func(a, b sqlquery.Table) int { return strings.Compare(a.Name, b.Name) }
	slices.SortStableFunc(all, byName)
	slices.SortFunc(system, byName)
	all = append(all, system...)
	sqlquery.Disambiguate(all)
	return all
}

// kindTable returns a table with a row for each entry of a kind.
func kindTable(s *source, kind *stored.Kind) sqlquery.Table {
	t := kind.Table
	t.Kind, t.Columns = "system", append([]sqlquery.Column{text("function", ""), text(sqlquery.KeyColumn, "")}, t.Columns...)
	t.Keyed = s.keyed()
	t.Scan = func(ctx context.Context, key []byte, rows *sqlquery.Rows) error {
		return s.scan(ctx, stored.Filter{Kinds: []*stored.Kind{kind}, Owner: key}, stored.Each(func(e *stored.Entry) error {
			fields, err := e.Fields(s.now)
			if len(fields) == 0 {
				return err
			}
			function, key := functions.UserAddress(e.Function, e.Owner)
			rows.Optional(function.String())
			rows.Text(key)
			for _, field := range fields {
				addReadable(rows, field)
			}
			return rows.End()
		}))
	}
	return t
}

// keyed reports whether a key selects one key group in a table of all functions. The key group of a
// remote function's key also depends on the function's name.
func (s *source) keyed() bool {
	return !slices.ContainsFunc(s.Dictionary.Functions, func(f functions.TypeName) bool { return f.Name == functions.Wildcard })
}

func (s *source) warn(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := fmt.Sprintf(format, args...); !slices.Contains(s.warnings, w) {
		s.warnings = append(s.warnings, w)
	}
}

// scan reads the pinned checkpoint.
func (s *source) scan(ctx context.Context, f stored.Filter, yield func(stored.Group) error) error {
	if err := s.shortcut.usePinned(); err != nil {
		return err
	}
	return s.ScanUnpaced(ctx, f, s.now, yield)
}

// size returns the bytes that a full scan reads.
func (s *source) size() (sum int64) {
	for _, file := range slices.Concat(s.Manifest.Bases, s.Manifest.Deltas) {
		sum += file.Length - file.Rest
	}
	return sum
}

func text(name, description string) sqlquery.Column {
	return sqlquery.Column{Name: name, Type: sqlquery.Text, Description: description}
}

func integer(name, description string) sqlquery.Column {
	return sqlquery.Column{Name: name, Type: sqlquery.Integer, Description: description}
}

func untyped(name, description string) sqlquery.Column {
	return sqlquery.Column{Name: name, Type: sqlquery.Any, Description: description}
}

// encoder adds a stored value to a row.
type encoder func(*sqlquery.Rows, []byte)

// valueColumn returns the column for a state type.
func valueColumn(name, kind string) (sqlquery.Column, encoder) {
	switch {
	case kind == "int64" || functions.Aggregated(kind):
		return integer(name, kind), addInt64
	case kind == "string":
		return text(name, kind), (*sqlquery.Rows).Text
	case kind == "json":
		return untyped(name, kind), (*sqlquery.Rows).JSON
	}
	return sqlquery.Column{Name: name, Type: sqlquery.Blob, Description: kind}, (*sqlquery.Rows).Blob
}

func addInt64(rows *sqlquery.Rows, b []byte) {
	if len(b) == 8 {
		rows.Int(int64(binary.LittleEndian.Uint64(b)))
	} else {
		rows.Blob(b)
	}
}
