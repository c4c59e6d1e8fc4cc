package postgresio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
)

// check refuses a deployment that could not write to its table.
func check(ctx context.Context, env connector.Env, c functions.Connector) (note string, err error) {
	conn, err := connect(ctx, env, c.Settings)
	if err == nil {
		defer conn.close()
		note, err = inspect(ctx, conn, c.Settings)
	}
	if unavailable(err) {
		return fmt.Sprintf("%s: the table was not checked, and the job will wait for PostgreSQL: %s", c, oneLine(err)), nil
	}
	return c.String() + " " + note, err
}

// unavailable reports whether an error is likely to end without a change of settings or schema.
func unavailable(err error) bool {
	if sqlState(err) != "" {
		return hasState(err, "08", "40", "53", "57", "58", lockNotAvailable, idleTimeout) && !refusedByPooler(err)
	}
	op, failed := errors.AsType[*net.OpError](err)
	_, unresolved := errors.AsType[*net.DNSError](err)
	return failed && op.Op != "remote error" || unresolved || // a remote error is a TLS alert
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, pgconn.ErrConnClosed)
}

// refusedByPooler recognizes a refused login. PgBouncer uses one SQLSTATE for all of its errors.
func refusedByPooler(err error) bool {
	return strings.Contains(err.Error(), "authentication failed") || strings.Contains(err.Error(), "no such ")
}

// missingGrants returns what to grant for table $1. $2 is whether it is upserted, $3 and $4 are
// Weir's tables, and $5 lists the schemas of its types.
const missingGrants = `
SELECT format('GRANT %s TO %I', what, current_user) FROM (
	SELECT string_agg(p, ', ') || ' ON ' || $1::text FROM unnest('{INSERT,SELECT,UPDATE}'::text[]) p
	WHERE (p = 'INSERT' OR $2) AND NOT has_any_column_privilege($1::text, p)
	UNION ALL
	SELECT 'USAGE ON SEQUENCE ' || s.oid::regclass FROM pg_attrdef a
	JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = a.oid AND d.refclassid = 'pg_class'::regclass
	JOIN pg_class s ON s.oid = d.refobjid
	WHERE a.adrelid = to_regclass($1::text) AND CASE WHEN s.relkind = 'S' THEN NOT has_sequence_privilege(s.oid, 'USAGE, UPDATE') END
	UNION ALL
	SELECT string_agg(p, ', ') || ' ON ' || name
	FROM (VALUES ($3::text, 'UPDATE'), ($4::text, 'DELETE')) own(name, change), unnest(ARRAY['SELECT', 'INSERT', change]) p
	WHERE NOT has_table_privilege(to_regclass(name), p) GROUP BY name
	UNION ALL
	SELECT DISTINCT 'USAGE ON SCHEMA ' || name FROM unnest($5::text[]) name WHERE NOT has_schema_privilege(to_regnamespace(name), 'USAGE')
) missing(what) WHERE what IS NOT NULL`

func (t *table) alwaysUpserts() bool {
	return len(t.key) > 0 && (t.omittedKey == "record-key" || !slices.ContainsFunc(t.key, func(c *column) bool { return c.HasDefault }))
}

// appends is true if the table cannot be read, so that the operator decides.
func appends(ctx context.Context, env connector.Env, e *functions.Egress) bool {
	conn, err := connect(ctx, env, e.Cluster.Settings)
	if err != nil {
		return true
	}
	defer conn.close()
	t, err := (&target{settings: e.Cluster.Settings}).inspect(ctx, conn)
	return err != nil || !t.alwaysUpserts()
}

func inspect(ctx context.Context, conn session, s *functions.ConnectorSettings) (note string, err error) {
	t, err := (&target{settings: s}).inspect(ctx, conn)
	if err != nil {
		return "", err
	}
	upserts := t.alwaysUpserts()
	var schemas []string
	for _, c := range t.Columns {
		if c.writable() || !t.CanInsert {
			schemas = append(schemas, c.TypeSchema)
		}
	}
	grants, err := conn.query(ctx, sql(missingGrants, t.Name, upserts, t.markers(), t.refusals(), textArray(schemas)))
	switch {
	case err != nil:
		return "", err
	case t.ReadOnly:
		return "", errors.New("the database is read-only; set url to the primary server")
	case len(grants) > 0:
		for _, grant := range grants {
			note += " " + string(grant[0]) + ";"
		}
		return "", errors.New("privileges are missing; run:" + note)
	case !t.HasMarkers && !t.CanCreate:
		return "", fmt.Errorf("cannot create Weir's tables in schema %s; grant CREATE on it, set markerSchema to another schema, or run:\n%s;\n"+
			"GRANT SELECT, INSERT, UPDATE, DELETE ON %s, %s TO %s;", t.MarkerSchema, strings.Join(t.markerDDL(), ";\n"), t.markers(), t.refusals(), t.Role)
	}
	if err := conn.exec(ctx, t.trials(upserts)...); err != nil {
		return "", fmt.Errorf("%w %s: %w", errUnusable, t.Name, err)
	}
	note = t.summary(upserts)
	readers, err := conn.value(ctx, sql(publicReaders, t.MarkerSchema, t.refusals()))
	if readers != "" {
		note += fmt.Sprintf("; warning: %s can access Weir's tables in schema %s, including refused rows; revoke that, or use a private markerSchema", readers, t.MarkerSchema)
	}
	return note, err
}

// publicReaders lists the roles of untrusted clients that have privileges on table $2, or will have
// them when it is created in schema $1. The names are those of PostgREST and Supabase.
const publicReaders = `
SELECT string_agg(DISTINCT coalesce(rolname, 'PUBLIC'), ', ') FROM (
	SELECT relacl FROM pg_class WHERE oid = to_regclass($2) AND NOT relrowsecurity
	UNION ALL
	SELECT defaclacl FROM pg_default_acl WHERE to_regclass($2) IS NULL AND defaclobjtype = 'r'
		AND pg_get_userbyid(defaclrole) = current_user AND defaclnamespace IN (0, to_regnamespace($1))
) a(acl), aclexplode(acl) LEFT JOIN pg_roles r ON r.oid = grantee
WHERE grantee = 0 OR rolname IN ('anon', 'web_anon', 'authenticated')`

// trials returns the statements for a whole row, a partial one and a tombstone, without effect.
func (t *table) trials(upserts bool) (script []statement) {
	try := func(op operation, include func(*column) bool) {
		written := make([]byte, len(t.Columns))
		for i := range t.Columns {
			if include(&t.Columns[i]) {
				written[i] = 1
			}
		}
		script = append(script, t.newShape(op, written).trial())
	}
	try(insert, (*column).writable)
	if upserts {
		try(upsert, func(c *column) bool { return c.writable() && (c.CanUpdate || c.keyPosition > 0 || c == t.version) })
		try(upsert, func(c *column) bool { return c.writable() && (c.keyPosition > 0 || c == t.version) })
	}
	if upserts && t.CanDelete {
		try(remove, func(c *column) bool { return c.keyPosition > 0 })
	}
	return script
}

// summary describes what the egress does with the table.
func (t *table) summary(upserts bool) (note string) {
	if note = "appends to " + t.Name; len(t.key) > 0 {
		note = fmt.Sprintf("upserts into %s by (%s)", t.Name, list(t.key, ", ", quotedName))
		if slices.ContainsFunc(t.key, func(c *column) bool { return c.AlwaysIdentity }) {
			note = "appends to " + t.Name + ", whose key is GENERATED ALWAYS"
		} else if !upserts {
			note += ", and appends rows that omit the key; to upsert and delete by the record's key, set key"
		}
		if !t.CanDelete {
			note += "; without the DELETE privilege, tombstones become dead letters"
		}
	}
	if t.Unlogged {
		note += "; the table is unlogged, so a crash of PostgreSQL empties it"
	}
	return note
}
