package jobmanager

import (
	"cmp"
	"context"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/sqlquery"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/runtime/jobmanager/internal/master"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statequery"
	"github.com/weir-run/weir/runtime/jobmanager/internal/statesql"
	"github.com/weir-run/weir/runtime/jobmanager/internal/status"
)

type (
	// SQLLimits bounds the time, memory and number of SQL queries.
	SQLLimits = sqlquery.Limits
	// SQLTarget names the checkpoint or savepoint that a query reads.
	SQLTarget = statesql.Target
	// SQLQuery is a statement with its parameters.
	SQLQuery = sqlquery.Query
	// SQLResult is the result of a query.
	SQLResult = statesql.SQLResult
	// SQLSchema lists the tables that a query can read.
	SQLSchema = statesql.SQLSchema
)

// SQL runs a query over committed state. The engine is a child process of the current executable, which
// must be the weir command. SQL returns an error unless Config.SQL is set.
func (m *Manager) SQL(ctx context.Context, target SQLTarget, query SQLQuery) (SQLResult, error) {
	if m.config.SQL == nil {
		return SQLResult{}, status.Error(status.NotFound, "no-such-route", "no such route", "this server does not run SQL queries")
	}
	return m.sql.Query(ctx, target, query)
}

// SQLTables lists the tables and columns that SQL can read.
func (m *Manager) SQLTables(ctx context.Context, target SQLTarget) (SQLSchema, error) {
	return m.sql.Schema(ctx, target)
}

func newSQL(m *Manager) *statesql.Service {
	return &statesql.Service{
		Runner: sqlquery.NewRunner(*cmp.Or(m.config.SQL, &SQLLimits{})), Leader: *m.leader, Find: m.jobs.Find, Letters: m.letters,
		Snapshots: m.snapshots, Savepoints: m.savepoints, Pool: statequery.NewPool(m.config.Storage),
		Committed: func(ctx context.Context, h *master.Handle, function functions.TypeName, key []byte, states []string) *statesql.Committed {
			if checkKey(string(key)) != nil {
				return nil
			}
			view, known := knownState(ctx, h, wire.Query{Function: function, Key: key, States: states})
			if !known {
				return nil
			}
			return &statesql.Committed{Checkpoint: view.Checkpoint, Age: view.Age, Values: view.States}
		},
	}
}
