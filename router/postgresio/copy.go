package postgresio

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

const ingressKind = "weir.v1/postgres-ingress"

// constantKey matches a key expression that is a string literal.
var constantKey = regexp.MustCompile(`^\s*("[^"]+"|'[^']+')\s*$`)

// copyWarnings names the constraints that a copy of a PostgreSQL ingress's tables would violate or
// trigger, because only one key's writes keep their order, even in one task. The settings do not show
// whether a function copies rows, so it refuses nothing.
func copyWarnings(ctx context.Context, env connector.Env, job *functions.Job) (notes []string, _ error) {
	sources := slices.DeleteFunc(job.Connectors(), func(c functions.Connector) bool { return c.Kind != ingressKind })
	if len(sources) == 0 {
		return nil, nil
	}
	databases := map[string][]functions.Connector{}
	for _, c := range job.Connectors() {
		if c.Kind == egressKind {
			at := pgconnect.Location(c.Settings)
			databases[at] = append(databases[at], c)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, connector.CheckTimeout)
	defer cancel()
	oneKey := len(sources) == 1 && constantKey.MatchString(sources[0].Ingress.Topics[0].Key)
	for _, at := range slices.Sorted(maps.Keys(databases)) {
		more, err := constraintWarnings(ctx, env, databases[at], oneKey)
		if err != nil { // check reports the cause, with secrets masked
			more = []string{fmt.Sprintf("%s: the constraints between rows were not checked", databases[at][0])}
		}
		notes = append(notes, more...)
	}
	return notes, nil
}

// constraintsBetweenRows lists those of the tables $1, in two groups: whether or not it is enough to
// write the source's changes in order. It is not if the source can violate the constraint within a
// transaction or a snapshot, or can update a referenced key, which arrives as a delete and an insert.
// $2 has the columns of each table's key, joined with dots.
const constraintsBetweenRows = `
WITH written AS (SELECT name::regclass AS oid, parse_ident(nullif(key, '')) AS key FROM unnest($1::text[], $2::text[]) w(name, key))
SELECT ordered, string_agg(DISTINCT format('%s on %s', name, owner::regclass), ', ') FROM (
	SELECT format('foreign key %I', conname), conrelid, NOT condeferrable AND confupdtype IN ('a', 'r') AND conrelid <> confrelid
	FROM pg_constraint WHERE conrelid IN (SELECT oid FROM written) AND confrelid IN (SELECT oid FROM written)
	UNION ALL
	SELECT format('index %I', relname), indrelid, indimmediate
	FROM pg_index JOIN written w ON w.oid = indrelid JOIN pg_class c ON c.oid = indexrelid
	WHERE indisexclusion OR indisunique AND NOT indisprimary
		AND NOT key <@ ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]))
) c(name, owner, ordered) GROUP BY ordered ORDER BY ordered`

// constraintWarnings takes the egresses to one database.
func constraintWarnings(ctx context.Context, env connector.Env, egresses []functions.Connector, oneKey bool) (notes []string, _ error) {
	conn, err := connect(ctx, env, egresses[0].Settings)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	var names, keys []string
	for _, c := range egresses {
		t, err := (&target{settings: c.Settings}).inspect(ctx, conn)
		if err == nil {
			err = conn.exec(ctx, sql("ROLLBACK"))
		}
		if err != nil {
			return nil, err
		}
		names, keys = append(names, t.Name), append(keys, list(t.key, ".", quotedName))
	}
	groups, err := conn.query(ctx, sql(constraintsBetweenRows, textArray(names), textArray(keys)))
	for _, g := range groups {
		note := fmt.Sprintf("warning: if the job copies tables, rows can be lost or refused because of %s; drop each from the copy", g[1])
		if string(g[0]) != "t" {
			notes = append(notes, note)
		} else if !oneKey {
			notes = append(notes, note+`, or keep the source's order with key: '"all"' on one ingress (weir help postgres)`)
		}
	}
	return notes, err
}
