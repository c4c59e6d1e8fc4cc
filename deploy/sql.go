package deploy

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// querier is an optional extension of Controller.
type querier interface {
	SQL(context.Context, jobmanager.SQLTarget, jobmanager.SQLQuery) (jobmanager.SQLResult, error)
	SQLTables(context.Context, jobmanager.SQLTarget) (jobmanager.SQLSchema, error)
}

var _ querier = (*jobmanager.Manager)(nil)

// maxQueryBytes limits a query together with its parameters.
const maxQueryBytes = 1 << 20

// SQLRequest is the body of an SQL query.
type SQLRequest struct {
	Query  string          `json:"query" doc:"One SELECT statement in SQLite's dialect."`
	Params json.RawMessage `json:"params,omitempty" doc:"An array for ? and $1, or an object for :name. A blob is an object with the field base64."`
	Limit  int             `json:"limit,omitempty" minimum:"0" doc:"Return at most this many rows, and set truncated if there are more."`
}

type jobTablesInput struct {
	JobPath
	Cut
}

type jobSQLInput struct {
	JobPath
	Cut
	Body SQLRequest
}

type savepointSQLInput struct {
	SavepointPath
	Body SQLRequest
}

func registerSQL(api huma.API, q querier) {
	missing := unsupported("does not run SQL queries")
	query := func(ctx context.Context, job, at string, r SQLRequest) (*body[jobmanager.SQLResult], error) {
		if q == nil {
			return nil, missing
		}
		return unbounded(ctx, func(ctx context.Context) (jobmanager.SQLResult, error) { // a query has its own time limit
			return q.SQL(ctx, jobmanager.SQLTarget{Job: job, At: at}, jobmanager.SQLQuery{SQL: r.Query, Params: r.Params, Limit: r.Limit})
		})
	}
	tables := func(ctx context.Context, job, at string) (*body[jobmanager.SQLSchema], error) {
		if q == nil {
			return nil, missing
		}
		return unbounded(ctx, func(ctx context.Context) (jobmanager.SQLSchema, error) {
			return q.SQLTables(ctx, jobmanager.SQLTarget{Job: job, At: at})
		})
	}
	operation := func(id, method, path, summary string, in scope) huma.Operation {
		return huma.Operation{
			OperationID: id, Method: method, Path: path, Summary: summary, Tags: []string{"state"}, Extensions: needs(access.Viewer, in),
			MaxBodyBytes: maxQueryBytes, BodyReadTimeout: bodyTimeout,
			Errors: []int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusTooManyRequests},
		}
	}
	huma.Register(api, operation("query-job", http.MethodPost, "/v1/jobs/{job}/sql", "Run an SQL query over a job's state", inJob),
		func(ctx context.Context, in *jobSQLInput) (*body[jobmanager.SQLResult], error) {
			return query(ctx, in.Job, in.At, in.Body)
		})
	huma.Register(api, operation("list-job-tables", http.MethodGet, "/v1/jobs/{job}/sql/tables", "List a job's SQL tables", inJob),
		func(ctx context.Context, in *jobTablesInput) (*body[jobmanager.SQLSchema], error) {
			return tables(ctx, in.Job, in.At)
		})
	huma.Register(api, operation("query-savepoint", http.MethodPost, "/v1/savepoints/{savepoint}/sql", "Run an SQL query over a savepoint", inSavepoint),
		func(ctx context.Context, in *savepointSQLInput) (*body[jobmanager.SQLResult], error) {
			return query(ctx, "", in.Savepoint, in.Body)
		})
	huma.Register(api, operation("list-savepoint-tables", http.MethodGet, "/v1/savepoints/{savepoint}/sql/tables", "List a savepoint's SQL tables", inSavepoint),
		func(ctx context.Context, in *SavepointPath) (*body[jobmanager.SQLSchema], error) {
			return tables(ctx, "", in.Savepoint)
		})
	rows := api.OpenAPI().Components.Schemas.Map()["SQLResult"].Properties["rows"]
	rows.Type, rows.Items = huma.TypeArray, &huma.Schema{Type: huma.TypeArray, Items: &huma.Schema{}}
}
