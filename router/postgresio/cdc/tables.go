package cdc

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

//go:embed tables.sql
var describeTables string

// table is what the catalog has about a table that the ingress reads.
type table struct {
	Setting                    string // its name in module.yaml
	OID                        uint32 // 0 if it does not exist
	Schema, Name, Quoted, Kind string
	Role                       string // of the connection, quoted
	Owned, Readable, HidesRows bool
	Inherited                  bool // has children that are not partitions
	Deferrable                 bool // its primary key
	RulesOutFull               bool // by an unpublished generated column, from PostgreSQL 18 on
	// Membership is 0 if the publication lacks the table, and changes if it is removed and added.
	Membership     uint32
	Filtered       bool // the publication omits rows or columns
	Published      revision
	AllActions     bool   // the publication has every kind of change
	ColumnsVersion int32  // changes with any column's definition
	Horizon        uint32 // this description includes all earlier transactions
	Columns        []column
	Terms          []term
	Key            []keyColumn
	Parts          []part // the table, and then its partitions
}

type column struct {
	Name string
	Type uint32
}

type keyColumn struct {
	Name      string
	Number    int
	Generated bool
	Cast      string // type and collation, in SQL
	Operators string // the quoted schema of its comparison operators
}

type part struct {
	OID    uint32
	Quoted string
	File   uint32 // 0 if it has partitions
	// These are the transaction and its command that made it a part of the table.
	AttachedBy, AttachedAt uint32
	Logged                 bool
	Toasts                 bool // may store values outside their rows
	// These describe the replica identity.
	Identified, Full, ByPrimaryKey bool
	Rewritten                      bool // since the transaction's snapshot, which then sees no rows
	Rows                           int64
}

// describe returns a table for each name.
func describe(ctx context.Context, db conn, names []string, publication string) (tables []*table, _ error) {
	list, _ := json.Marshal(each(names, pgconnect.Spellings)) // strings cannot fail
	if err := db.get(ctx, &tables, describeTables, string(list), publication); err != nil {
		return nil, fmt.Errorf("describe the tables: %w", err)
	}
	for i, t := range tables {
		t.Setting = names[i]
	}
	return tables, nil
}

func each[T, U any](list []T, f func(T) U) []U {
	results := make([]U, len(list))
	for i, item := range list {
		results[i] = f(item)
	}
	return results
}

func (t *table) keyNames() []string { return each(t.Key, func(k keyColumn) string { return k.Name }) }
func (t *table) keyNumbers() []int  { return each(t.Key, func(k keyColumn) int { return k.Number }) }
func (t *table) keyCasts() []string { return each(t.Key, func(k keyColumn) string { return k.Cast }) }

func (t *table) anyPart(f func(part) bool) bool { return slices.ContainsFunc(t.Parts, f) }

// alter returns a statement for each part that needs it.
func (t *table) alter(change string, needs func(part) bool) (sql string) {
	for _, p := range t.Parts {
		if needs(p) {
			sql += " ALTER TABLE " + p.Quoted + " " + change + ";"
		}
	}
	return sql
}

func (t *table) fullIdentitySQL() string {
	return t.alter("REPLICA IDENTITY FULL", func(p part) bool { return !p.Full })
}

// breaksUpdates reports whether PostgreSQL refuses UPDATE and DELETE while the table is published.
func (t *table) breaksUpdates() bool {
	return t.anyPart(func(p part) bool { return !p.Identified || p.Full && t.RulesOutFull })
}

// obstacle returns why the table cannot be read, or "".
func (t *table) obstacle() string {
	const breaks = "so publishing it would make the application's UPDATE and DELETE fail"
	unlogged := t.alter("SET LOGGED", func(p part) bool { return !p.Logged })
	switch {
	case t.OID == 0:
		return "does not exist; create it, or name its schema"
	case t.Kind != "r" && t.Kind != "p":
		return "is not an ordinary or partitioned table; name the tables that hold its rows"
	case t.Inherited:
		return "has child tables that are not partitions; list those in tables instead"
	case unlogged != "":
		return "is not in the write-ahead log; run:" + unlogged
	case len(t.Key) == 0:
		return "has no primary key; add one, for example with: ALTER TABLE " + t.Quoted + " ADD COLUMN row_id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY;"
	case t.Deferrable || slices.ContainsFunc(t.Key, func(k keyColumn) bool { return k.Generated }):
		return "has a primary key that is deferrable or has a generated column, which cannot identify rows in the log; replace that key"
	case t.RulesOutFull && t.breaksUpdates():
		return "has an unpublished generated column and is not identified by its primary key, " + breaks + "; run:" +
			t.alter("REPLICA IDENTITY DEFAULT", func(p part) bool { return !p.ByPrimaryKey })
	case t.breaksUpdates():
		return "has no replica identity, " + breaks + "; run:" + t.fullIdentitySQL()
	case t.anyPart(func(p part) bool { return !p.Full && !p.ByPrimaryKey }):
		return "has a replica identity other than its primary key; run:" + t.fullIdentitySQL()
	case !t.Readable:
		return "is not readable; run: GRANT SELECT ON " + t.Quoted + " TO " + t.Role + ";"
	case t.HidesRows:
		return "has row-level security, which would hide rows from the snapshot; run: ALTER ROLE " + t.Role + " BYPASSRLS;"
	}
	return ""
}

// incomplete returns why the log may lack values of the table's rows, or "".
func (t *table) incomplete(omitUnchanged bool) string {
	const lacks = "can hold large values, which the log of an update omits if they are unchanged; "
	switch sql := t.fullIdentitySQL(); {
	case sql != "" && t.Parts[0].Full:
		return "has partitions that do not log their old rows; run:" + sql
	case omitUnchanged || !t.anyPart(func(p part) bool { return p.Toasts && !p.Full }):
		return ""
	case t.RulesOutFull:
		return lacks + "set unchangedValues: omit, because an unpublished generated column rules out REPLICA IDENTITY FULL"
	default:
		return lacks + "set unchangedValues: omit to accept that, or run:" + sql
	}
}

// refuseTables returns a refusal that lists each table for which why has a text, or nil.
func refuseTables(tables []*table, why func(*table) string) error {
	var all []error
	for _, t := range tables {
		if text := why(t); text != "" {
			all = append(all, refusal{fmt.Errorf("table %s %s", t.Setting, text)})
		}
	}
	return errors.Join(all...)
}

// checkReadable refuses tables that have an obstacle, or share rows.
func checkReadable(tables []*table) error {
	return refuseTables(tables, func(t *table) string {
		for _, other := range tables {
			if other != t && other.anyPart(func(p part) bool { return p.OID == t.OID }) {
				return "is already read as " + other.Setting + "; remove one of them"
			}
		}
		return t.obstacle()
	})
}
