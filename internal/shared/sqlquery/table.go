// Package sqlquery runs read-only SQL over tables that the calling process provides.
//
// Each query runs in a child process (package engine), which asks for rows through a pipe. The child
// gets no storage address or credential, and killing it ends any query. This package does not link
// SQLite. To add a table, fill in a [Table].
package sqlquery

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Type is the declared type of a column. An INTEGER column must not hold text, and a TEXT column must
// not hold numbers, because SQLite would convert them if it copies the table.
type Type string

// The column types.
const (
	Integer Type = "INTEGER"
	Text    Type = "TEXT"
	Blob    Type = "BLOB"
	Any     Type = "ANY"
)

// KeyColumn is the name of the column by which a Keyed table finds rows.
const KeyColumn = "key"

// Column describes a column of a table.
type Column struct {
	Name        string `json:"name"`
	Type        Type   `json:"type" enum:"INTEGER,TEXT,BLOB,ANY"`
	Description string `json:"description,omitempty"`
}

// Table describes a table and produces its rows.
type Table struct {
	Name        string   `json:"name"`
	Kind        string   `json:"kind" enum:"function,map,list,system"`
	Description string   `json:"description"`
	Columns     []Column `json:"columns"`
	Keyed       bool     `json:"keyed" doc:"True if an equality on the key column avoids a scan."`

	// Scan writes the rows of one key, always in the same order, or all rows if key is nil. It may
	// be called concurrently.
	Scan func(ctx context.Context, key []byte, rows *Rows) error `json:"-"`
}

// Disambiguate renames the tables and columns that SQLite, which ignores case, could not tell apart.
// All names of a collision get a number, so that the ambiguous name is an error instead of a guess.
// Only a leading key column keeps its name.
func Disambiguate(tables []Table) {
	var names []*string
	for i := range tables {
		t := &tables[i]
		if strings.HasPrefix(fold(t.Name), "sqlite_") { // reserved by SQLite
			t.Name = "_" + t.Name
		}
		names = append(names, &t.Name)
		var columns []*string
		for c := range t.Columns {
			if c > 0 || t.Columns[c].Name != KeyColumn {
				columns = append(columns, &t.Columns[c].Name)
			}
		}
		number(columns, map[string]int{KeyColumn: len(t.Columns) - len(columns)})
	}
	number(names, map[string]int{})
}

func number(names []*string, uses map[string]int) {
	for _, name := range names {
		*name = strings.ReplaceAll(strings.ToValidUTF8(*name, "_"), "\x00", "_")
		uses[fold(*name)]++
	}
	slices.SortStableFunc(names, func(a, b *string) int { return strings.Compare(*a, *b) })
	for _, name := range names {
		for n := 1; uses[fold(*name)] > 1; n++ {
			if next := fmt.Sprintf("%s_%d", *name, n); uses[fold(next)] == 0 {
				*name, uses[fold(next)] = next, 1
			}
		}
	}
}

// fold lowers only ASCII letters, as SQLite does.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// Quote returns a name as an SQL identifier.
func Quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
