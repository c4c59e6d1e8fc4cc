package cdc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

const minVersion = 14

func check(ctx context.Context, env connector.Env, c functions.Connector) (string, error) {
	if t := c.Ingress.Topics[0]; t.Format != "" && t.Format != functions.FormatJSON || t.KeyFormat != "" || c.Ingress.Registry != nil {
		return "", errors.New("its messages are always change events in JSON; remove format, keyFormat and schemaRegistry")
	}
	if _, err := pgconnect.Config(env, c.Settings); err != nil {
		return "", err
	}
	note, err := source{env, c.Settings}.check(ctx)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case err == nil || permanent(err) || untrusted:
		return note, err
	case sqlState(err) == protocolViolation:
		return "", fmt.Errorf("%w; the url must lead to PostgreSQL itself, not to a connection pooler", err)
	}
	return fmt.Sprintf("%s is unavailable (%v)", pgconnect.Location(c.Settings), err) + connector.WillWait, nil
}

// check reports as many problems as it can at once, because fixing one may need a restart or another person.
func (s source) check(ctx context.Context) (note string, _ error) {
	db, err := s.connect(ctx, sqlProtocol)
	if err != nil {
		return "", err
	}
	defer db.close()
	server, err := inspectServer(ctx, db)
	if err != nil {
		return "", err
	}
	_, login := s.identify(ctx)
	if sqlState(login) == insufficientPrivilege {
		login = refusal{fmt.Errorf("the role may not use replication; on Amazon RDS or Aurora, run GRANT rds_replication TO %s; elsewhere, run: ALTER ROLE %[1]s REPLICATION;", server.Role)}
	}
	note = "tables are readable in " + pgconnect.Location(s.settings)
	if server.FreeSlots < 2 {
		note += "; a snapshot may wait for a free replication slot: raise max_replication_slots"
	}
	if server.Unlimited {
		note += "; set max_slot_wal_keep_size there, or a stopped job can fill its disk"
	}
	if server.synchronous() {
		note += "; " + synchronousAdvice
	}
	return note, errors.Join(server.check(), login, s.checkTables(ctx, db, server))
}

func (s source) checkTables(ctx context.Context, db conn, server serverStatus) error {
	given := s.settings.Text("publication")
	tables, err := describe(ctx, db, tablesOf(s.settings), given)
	if sqlState(err) == insufficientPrivilege {
		return s.checkSchemas(ctx, db, err)
	} else if err != nil {
		return err
	}
	if err := checkReadable(tables); err != nil {
		return err
	}
	switch {
	case given != "":
		err = publication{name: given}.ensure(ctx, db, tables)
	case slices.ContainsFunc(tables, func(t *table) bool { return !t.Owned }):
		err = refusal{fmt.Errorf("only the owner of a table can publish it; set publication: weir, and as the owner run: CREATE PUBLICATION weir FOR TABLE %s WITH %s;",
			quotedNames(tables), options(db))}
	case !server.CanCreate:
		err = refusal{fmt.Errorf("the role may not create a publication; run: GRANT CREATE ON DATABASE %s TO %s;", quote(pgconnect.Database(s.settings)), server.Role)}
	}
	return errors.Join(err, refuseTables(tables, func(t *table) string { return t.incomplete(omitsUnchanged(s.settings)) }))
}

// checkSchemas adds the missing grant to the error from resolving the tables' names.
func (s source) checkSchemas(ctx context.Context, db conn, denied error) error {
	for _, name := range slices.Concat(each(tablesOf(s.settings), pgconnect.Spellings)...) {
		var sql string
		err := db.get(ctx, &sql, `SELECT to_json(format('GRANT USAGE ON SCHEMA %I TO %I;', nspname, current_user))
			FROM pg_namespace WHERE nspname = (parse_ident($1))[1] AND NOT has_schema_privilege(oid, 'USAGE')`, name)
		if err == nil && sql != "" {
			return fmt.Errorf("%w; run: %s", denied, sql)
		}
	}
	return denied
}

type serverStatus struct {
	Application, Synchronous      string
	Role, Level                   string
	Slots, FreeSlots, Senders     int
	Standby, CanCreate, Unlimited bool
}

func inspectServer(ctx context.Context, db conn) (s serverStatus, err error) {
	if v := majorVersion(db); v < minVersion {
		return s, refusal{fmt.Errorf("the server runs PostgreSQL %d; the ingress needs %d or later", v, minVersion)}
	}
	err = db.get(ctx, &s, `SELECT json_build_object('role', quote_ident(current_user), 'level', current_setting('wal_level'),
		'slots', slots::int, 'freeSlots', slots::int - (SELECT count(*) FROM pg_replication_slots), 'senders', current_setting('max_wal_senders')::int,
		'standby', pg_is_in_recovery(), 'canCreate', has_database_privilege(current_database(), 'CREATE'),
		'application', current_setting('application_name'), 'synchronous', current_setting('synchronous_standby_names'),
		'unlimited', current_setting('max_slot_wal_keep_size') = '-1') FROM current_setting('max_replication_slots') slots`)
	return s, err
}

const synchronousAdvice = "synchronous_standby_names matches Weir's connection, so a commit may wait for a checkpoint " +
	"and reach no real standby; list only the real standbys there"

var standbyName = regexp.MustCompile(`(?:"[^"]*")+|[^\s,()"]+`)

// synchronous reports whether the server would accept the ingress as a synchronous standby.
func (s serverStatus) synchronous() bool {
	return slices.ContainsFunc(standbyName.FindAllString(s.Synchronous, -1), func(name string) bool {
		return name == "*" || name == `"*"` || strings.EqualFold(name, s.Application) || strings.EqualFold(name, quote(s.Application))
	})
}

func (s serverStatus) check() error {
	var sql string
	if s.Level != "logical" {
		sql += " ALTER SYSTEM SET wal_level = logical;"
	}
	if s.Slots < 2 {
		sql += " ALTER SYSTEM SET max_replication_slots = 10;"
	}
	if s.Senders < 2 {
		sql += " ALTER SYSTEM SET max_wal_senders = 10;"
	}
	switch {
	case s.Standby:
		return refusal{errors.New("the server is a standby; name the primary in url")}
	case sql != "":
		return refusal{errors.New("the server is not set up for logical replication; on a managed service, set rds.logical_replication = 1 (Amazon), " +
			"cloudsql.logical_decoding = on (Google) or the following parameters in its console; elsewhere, restart it after you run:" + sql)}
	}
	return nil
}
