// Package postgresio is the PostgreSQL egress. docs/reference/postgres-egress.md describes its behavior.
//
// A lane commits an outbox and its marker in one transaction, for all egresses to a database
// (lane.go). Within it, a writer decodes the records into rows (rows.go, convert.go), groups them
// into few statements (plan.go, order.go), and isolates those that the database refuses (isolate.go)
// or that need another key's row (wait.go). Nothing outlives a transaction on the server, so that a
// pooler may switch connections.
package postgresio

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

// minTimeout exceeds the wait for a marker's lock, after which a lane ends a frozen predecessor.
const minTimeout = 3 * time.Second

const egressKind = "weir.v1/postgres-egress"

// Connector registers weir.v1/postgres-egress.
var Connector = &connector.Connector{
	Kinds: []*functions.ConnectorKind{{
		Name: egressKind, Role: functions.EgressRole, Upserts: true, VersionField: "versionColumn",
		Doc: "Writes JSON objects as rows of a [PostgreSQL table](../postgres.md).",
		Fields: pgconnect.Fields([]functions.Field{
			{Name: "table", Required: true, Doc: "An existing table, as `name` or `schema.name`."},
			{Name: "key", Type: functions.ListField, Doc: "The columns of the unique index by which rows are upserted and deleted. Default: the primary key."},
			{Name: "versionColumn", Doc: "An upsert is ignored if the stored row has a higher value in this column."},
			{Name: "values", Choices: []string{"json", "text"}, Doc: "With `text`, every value is a string that PostgreSQL parses itself, as an ingress with this setting sends. Default: `json`."},
			{Name: "unknownFields", Default: "dead-letter", Choices: []string{"dead-letter", "ignore"}, Doc: "The policy for a field without a writable column."},
			{
				Name: "omittedKey", Default: "auto", Choices: []string{"auto", "default", "record-key"},
				Doc: "The source of a primary key that has a default and is not a field: that default appends, and the record's key upserts.",
			},
			{Name: "cascadeDeletes", Type: functions.BooleanField, Default: "false", Doc: "Allows tombstones that cascade to a table that the job writes with another `url`, `tls` or `delivery`."},
			{Name: "round", Type: functions.BooleanField, Default: "false", Doc: "Rounds decimals and times to the column's precision instead of refusing them."},
			{Name: "skipReplaced", Type: functions.BooleanField, Default: "false", Doc: "Skips a write that the same checkpoint replaces, even if a trigger or constraint would see it."},
			{Name: "markerSchema", Doc: "The schema of Weir's own two tables, if not that of `table`."},
			{Name: "connections", Type: functions.IntegerField, Default: "4", Doc: "The maximum for each TaskManager."},
			{Name: "foreignKeyWait", Type: functions.DurationField, Default: "5s", Doc: "How long a row waits for a related row that another function key wrote in the same or an earlier checkpoint."},
			{Name: "timeout", Type: functions.DurationField, Default: "10s", Doc: "How long to wait for a response before reconnecting; at least 3s. It doubles for each retry."},
			{Name: "acceptLoss", Doc: "Continues after the database has lost commits. The error gives the value."},
		}...),
		Validate:    validate,
		Transaction: pgconnect.Identity,
		Destination: func(s *functions.ConnectorSettings) string {
			return pgconnect.Location(s) + "/" + s.Text("table")
		},
	}},
	Appends:    appends,
	OpenEgress: openEgress,
	Check:      check,
	CheckJob:   copyWarnings,
	Warnings:   tombstoneWarnings,
	Probe: func(ctx context.Context, _ connector.Env, c functions.Cluster) error {
		return pgconnect.Probe(ctx, c.Settings)
	},
	Login: func(ctx context.Context, env connector.Env, c functions.Cluster) error {
		conn, err := connect(ctx, env, c.Settings)
		if err != nil {
			return errors.New(oneLine(err))
		}
		conn.close()
		return nil
	},
}

func validate(s *functions.ConnectorSettings) (field string, err error) {
	switch {
	case !pgconnect.TableName.MatchString(s.Text("table")):
		return "table", errors.New("must be name or schema.name, with double quotes around a part that has a dot")
	case s.Duration("timeout") < minTimeout:
		return "timeout", fmt.Errorf("must be at least %v", minTimeout)
	case s.Int("connections") < 1:
		return "connections", errors.New("must be at least 1")
	}
	return pgconnect.Validate(s)
}
