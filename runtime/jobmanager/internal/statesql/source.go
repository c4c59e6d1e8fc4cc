// Package statesql presents a checkpoint or savepoint as SQL tables, and serves queries over them. See
// [Service]. To add a table, return it from a function like timersTable, and list that in tables.
package statesql

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/sqlquery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/deadletters"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/statestore"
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
	slices.SortStableFunc(all, func(a, b sqlquery.Table) int { return strings.Compare(a.Name, b.Name) })
	all = append(all, lettersTable(s), holdsTable(s), callsTable(s), timersTable(s), windowsTable(s))
	all = append(all, workflowTables(s)...)
	sqlquery.Disambiguate(all)
	return all
}

func (s *source) warn(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := fmt.Sprintf(format, args...); !slices.Contains(s.warnings, w) {
		s.warnings = append(s.warnings, w)
	}
}

// scan visits the wanted entries in the key group of key, or in all groups if key is nil. It calls done,
// if set, after each group. The bytes of an entry are valid until then.
func (s *source) scan(ctx context.Context, key []byte, wanted func(*statestore.Entry) bool, visit func(statestore.Entry) error, done func() error) error {
	if err := s.shortcut.usePinned(); err != nil {
		return err
	}
	return s.Groups(ctx, statequery.Filter{Key: key, Wanted: wanted, Now: s.now}, func(block []byte) error {
		for e, err := range statestore.EntriesThat(block, func(*statestore.Entry) bool { return true }) {
			if err == nil {
				err = visit(e)
			}
			if err != nil {
				return err
			}
		}
		if done == nil {
			return nil
		}
		return done()
	})
}

// size returns the bytes that a full scan reads.
func (s *source) size() (sum int64) {
	for _, file := range slices.Concat(s.Manifest.Bases, s.Manifest.Deltas) {
		sum += file.Length - file.Rest
	}
	return sum
}

// owner returns the key of the address that a value or a map entry belongs to.
func owner(e *statestore.Entry) []byte {
	if e.State&functions.MapEntries == 0 {
		return e.Key
	}
	address, _, _ := functions.SplitMapEntry(e.Key)
	return address
}

// selects reports whether a scan for key, which may be nil, includes a row.
func selects(key, row []byte) bool { return key == nil || string(key) == string(row) }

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
