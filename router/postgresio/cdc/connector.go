// Package cdc is the PostgreSQL ingress. docs/reference/postgres-ingress.md describes its behavior.
//
// One task copies the tables in key order, and then follows a logical replication slot. Every
// position keeps one invariant: the job has received exactly the copied rows, as they were at the
// position's place in the log. An interrupted copy therefore continues in three steps (session.go).
// It takes a new database snapshot, streams the changes to copied rows up to that snapshot
// (stream.go), and scans the remaining keys in it (snapshot.go). The same steps add a table, and
// move a restored savepoint to its new job's slot. Only a committed checkpoint advances the slot.
package cdc

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

// maxTables keeps a position below router.MaxStateBytes.
const maxTables = 100

// Connector registers weir.v1/postgres-ingress.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{{
		Name: "weir.v1/postgres-ingress", Role: functions.IngressRole, Loads: true, ReadsOnce: true,
		Doc: "Reads a snapshot of [PostgreSQL tables](../postgres.md#reading-a-table), and then their changes. The fields for formats do not apply.",
		Fields: pgconnect.Fields([]functions.Field{
			{Name: "table", Doc: "A table with a primary key, as `name` or `schema.name`. Set either this or `tables`."},
			{Name: "tables", Type: functions.ListField, Doc: "Several tables, which share one replication slot."},
			{Name: "values", Choices: []string{"json", "text"}, Doc: "With `text`, every value is a string in PostgreSQL's own form, which keeps a [copy](../postgres.md#copying-tables) exact. Default: `json`."},
			{Name: "publication", Doc: "An existing publication. Default: Weir creates one, and the role must own the tables."},
			{Name: "snapshot", Type: functions.IntegerField, Default: "1", Doc: "Raise this number to read the tables again from a new snapshot."},
			{
				Name: "ignore", Type: functions.ListField,
				Doc: "The changes without row messages that do not stop the job: any of `truncate`, `attach`, `detach` and `rewrite`.",
			},
			{
				Name: "unchangedValues", Default: "include", Choices: []string{"include", "omit"},
				Doc: "Whether an update has the large values that it did not change. `include` needs `REPLICA IDENTITY FULL`.",
			},
		}...),
		Validate: validate,
	}},
	OpenIngress: open,
	Check:       check,
	Retention:   retention,
	Release:     release,
	Rewind:      rewind,
}

func tablesOf(s *functions.ConnectorSettings) []string {
	if name := s.Text("table"); name != "" {
		return []string{name}
	}
	return s.List("tables")
}

func omitsUnchanged(s *functions.ConnectorSettings) bool { return s.Text("unchangedValues") == "omit" }

func validate(s *functions.ConnectorSettings) (field string, err error) {
	field = "table"
	if s.Text("tables") != "" {
		field = "tables"
	}
	switch {
	case (s.Text("table") == "") == (s.Text("tables") == ""):
		return field, errors.New("set either table or tables")
	case len(tablesOf(s)) > maxTables:
		return field, fmt.Errorf("the limit is %d; add another ingress", maxTables)
	case s.Int("snapshot") < 1:
		return "snapshot", errors.New("must be at least 1")
	}
	for _, name := range tablesOf(s) {
		if !pgconnect.TableName.MatchString(name) {
			return field, fmt.Errorf("%.80q must be name or schema.name, with double quotes around a part that has a dot", name)
		}
	}
	for _, kind := range s.List("ignore") {
		if !slices.Contains(unsentKinds, kind) {
			return "ignore", fmt.Errorf("%.80q must be one of %s", kind, strings.Join(unsentKinds, ", "))
		}
	}
	return pgconnect.Validate(s)
}
