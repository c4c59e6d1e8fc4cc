package postgresio

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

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
	if len(databases) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, connector.CheckTimeout)
	defer cancel()
	oneKey := len(sources) == 1 && constantKey.MatchString(sources[0].Ingress.Topics[0].Key)
	var omitted []sourceColumn
	for _, c := range sources {
		columns, err := omittedColumns(ctx, env, c.Settings)
		if omitted = append(omitted, columns...); err != nil {
			notes = append(notes, fmt.Sprintf("%s: its generated columns were not checked", c))
		}
	}
	for _, at := range slices.Sorted(maps.Keys(databases)) {
		more, err := constraintWarnings(ctx, env, databases[at], omitted, oneKey)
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

// looseKeys lists the key columns in which different texts, and so different keys of the job, can be equal.
// An operator class rules that out with its support function 4, and a numeric with a fixed scale.
const looseKeys = `
SELECT string_agg(DISTINCT format('column %I of %s', attname, attrelid::regclass), ', ')
FROM unnest($1::text[], $2::text[]) w(name, key)
JOIN pg_index ON indrelid = name::regclass AND indisunique
CROSS JOIN unnest(indkey::int2[], indclass::oid[], indcollation::oid[]) k(number, class, collated)
JOIN pg_attribute ON attrelid = indrelid AND attnum = number AND attname = ANY (parse_ident(nullif(key, '')))
JOIN pg_opclass o ON o.oid = class
WHERE collated IN (SELECT oid FROM pg_collation WHERE NOT collisdeterministic) OR CASE
	WHEN atttypid IN ('numeric'::regtype, 'bpchar'::regtype) THEN atttypmod < 0
	ELSE NOT EXISTS (SELECT FROM pg_amproc WHERE amprocfamily = opcfamily AND amproclefttype = opcintype AND amprocnum = 4) END`

// unsentColumns lists the generated columns that publication $2, or else Weir's own, omits. $1 has two
// spellings of each table's name.
const unsentColumns = `
SELECT attname, attrelid::regclass FROM json_array_elements($1) names
JOIN pg_attribute ON attrelid = coalesce(to_regclass(names ->> 0), to_regclass(names ->> 1))
WHERE NOT attisdropped AND attgenerated <> '' AND (attgenerated <> 's' OR current_setting('server_version_num')::int < 180000
	OR EXISTS (SELECT FROM pg_publication p WHERE pubname = $2 AND to_jsonb(p) ->> 'pubgencols' = 'n'))`

type sourceColumn struct{ name, table string }

// omittedColumns returns the columns that an ingress's messages lack.
func omittedColumns(ctx context.Context, env connector.Env, s *functions.ConnectorSettings) (columns []sourceColumn, _ error) {
	config, err := pgconnect.Config(env, s)
	if err != nil {
		return nil, err
	}
	conn, err := pgconnect.Dial(ctx, config)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(ctx) }() // the socket is closed in any case
	var tables [][]string
	for _, name := range append(s.List("tables"), s.Text("table")) {
		if name != "" {
			tables = append(tables, pgconnect.Spellings(name))
		}
	}
	names, _ := json.Marshal(tables) // strings cannot fail
	result := conn.ExecParams(ctx, unsentColumns, [][]byte{names, []byte(s.Text("publication"))}, nil, nil, nil).Read()
	for _, row := range result.Rows {
		columns = append(columns, sourceColumn{string(row[0]), string(row[1])})
	}
	return columns, result.Err
}

// constraintWarnings takes the egresses to one database.
func constraintWarnings(ctx context.Context, env connector.Env, egresses []functions.Connector, omitted []sourceColumn, oneKey bool) (notes []string, _ error) {
	conn, err := connect(ctx, env, egresses[0].Settings)
	if err != nil {
		return nil, err
	}
	defer conn.close()
	var names, keys []string
	plain := map[string][]string{} // the tables that have an ordinary column of each name
	for _, c := range egresses {
		t, err := (&target{settings: c.Settings}).inspect(ctx, conn)
		if err == nil {
			err = conn.exec(ctx, sql("ROLLBACK"))
		}
		if err != nil {
			return nil, err
		}
		names, keys = append(names, t.Name), append(keys, list(t.key, ".", quotedName))
		for _, column := range t.Columns {
			if !column.Generated {
				plain[column.Name] = append(plain[column.Name], t.Name)
			}
		}
	}
	for _, c := range omitted {
		if tables := plain[c.name]; tables != nil {
			notes = append(notes, fmt.Sprintf("warning: PostgreSQL does not send the generated column %s of %s; if the job copies that table to %s, "+
				"give the column the same GENERATED expression there", c.name, c.table, strings.Join(tables, " or ")))
		}
	}
	loose, err := conn.value(ctx, sql(looseKeys, textArray(names), textArray(keys)))
	if err != nil {
		return nil, err
	}
	if loose != "" && !oneKey {
		notes = append(notes, "warning: if the job copies tables, a row can be lost when its key changes to an equal value, such as 1 to 1.0 or A to a, in "+
			loose+`; give each the type text in the copy, or keep the source's order with key: '"all"' on one ingress (weir help postgres)`)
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
