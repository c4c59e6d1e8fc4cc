//go:build postgres

package cdc_test

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/router"
)

func (s *schema) check(fields string) error {
	s.t.Helper()
	note, err := env.Check(s.t.Context(), s.job("", fields).Ingresses[0].Connector())
	if err == nil && !strings.Contains(note, "tables are readable") {
		s.t.Fatal(note)
	}
	return err
}

func TestRefusalsGiveTheSQLThatFixesThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ ddl, fields, cause string }{
		{"ALTER TABLE t DROP id", "table: t", "no primary key"},
		{"ALTER TABLE t REPLICA IDENTITY NOTHING", "table: t", "UPDATE and DELETE fail"},
		{"ALTER TABLE t ALTER v SET NOT NULL, ADD UNIQUE (v); ALTER TABLE t REPLICA IDENTITY USING INDEX t_v_key", "table: t", "other than its primary key"},
		{"ALTER TABLE t ADD note text", "table: t", "large values"},
		{"ALTER TABLE t SET UNLOGGED", "table: t", "write-ahead log"},
		{"ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY", "table: t", "row-level security"},
		{"REVOKE SELECT ON t FROM MINE", "table: t", "not readable"},
		{"REVOKE USAGE ON SCHEMA MINE FROM MINE", "table: MINE.t", "permission denied for schema"},
		{"RESET ROLE; ALTER ROLE MINE NOREPLICATION", "table: t", "may not use replication"},
		{"RESET ROLE; REVOKE CREATE ON DATABASE postgres FROM MINE", "table: t", "may not create"},
		{"", "table: t, publication: MINE", "CREATE PUBLICATION"},
		{"CREATE PUBLICATION MINE", "table: t, publication: MINE", "ADD TABLE"},
		{"CREATE PUBLICATION MINE FOR TABLE t WITH (publish = 'insert')", "table: t, publication: MINE", "every change"},
		{"CREATE TABLE p (LIKE t INCLUDING ALL) PARTITION BY LIST (id); ALTER TABLE p ATTACH PARTITION t DEFAULT; ALTER TABLE t REPLICA IDENTITY NOTHING", "table: p", "DELETE fail"},
	} {
		s := newSchema(t, oneRow+c.ddl)
		err := s.check(c.fields)
		wantError(t, err, c.cause)
		s.query("SELECT pg_advisory_xact_lock(1);" + err.Error()[strings.LastIndex(err.Error(), ": ")+2:])
		must(t, s.check(c.fields))
	}
	s := newSchema(t, oneRow+`CREATE VIEW w AS TABLE t; CREATE TABLE d (id int PRIMARY KEY DEFERRABLE); CREATE PUBLICATION MINE FOR TABLE t WHERE (id > 1);
		RESET ROLE; CREATE TABLE other (id int PRIMARY KEY); GRANT SELECT ON other TO MINE`)
	for fields, cause := range map[string]string{
		"table: nope": "does not exist", "table: w": "not an ordinary", "table: d": "deferrable", "tables: [t, MINE.T]": "already read",
		"table: other": "CREATE PUBLICATION weir", "table: t, publication: MINE": "row filter", "table: t, format: debezium": "remove format",
	} {
		wantError(t, s.check(fields), cause)
	}
}

func TestFullIdentityIsNotAdvisedWhereItBreaksUpdates(t *testing.T) {
	t.Parallel()
	for _, column := range []string{"STORED; CREATE PUBLICATION MINE FOR TABLE t", "VIRTUAL"} {
		s := newSchema(t, oneRow+"ALTER TABLE t ADD note text, ADD g int GENERATED ALWAYS AS (v + 1) "+column)
		if s.query("SHOW server_version_num")[0] < "18" { // which has neither the restriction nor virtual columns
			wantError(t, s.check("table: t"), "REPLICA IDENTITY FULL;")
			return
		}
		wantError(t, s.check("table: t"), "rules out REPLICA IDENTITY FULL")
		must(t, s.check("table: t, unchangedValues: omit"))
		s.query("ALTER TABLE t REPLICA IDENTITY FULL")
		wantError(t, s.check("table: t"), "REPLICA IDENTITY DEFAULT;")
	}
}

func TestMissedChangesStopTheIngressUntilANewSnapshot(t *testing.T) {
	t.Parallel()
	for cause, sql := range map[string]string{
		"does not exist":           "SELECT pg_drop_replication_slot(slot_name)" + mySlots,
		"older than the slot":      "SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn())" + mySlots,
		"was replaced":             "SET ROLE MINE; DROP TABLE t;" + oneRow + "UPDATE t SET v = 1",
		"removed from publication": "DO $$ BEGIN EXECUTE 'DROP PUBLICATION ' || slot_name" + mySlots + "; END $$",
		"was altered": `DO $$ BEGIN EXECUTE format('ALTER PUBLICATION %1$s SET (publish = ''insert'');
			ALTER PUBLICATION %1$s SET (publish = ''insert, update, delete, truncate'')', slot_name)` + mySlots + "; END $$",
		"a column was altered":   "ALTER TABLE t ALTER v TYPE int USING v * v",
		"primary key of table t": "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (v)",
	} {
		r := newSchema(t, oneRow).read("table: t")
		r.want(firstRow)
		r.stop()
		r.awaitTrue("SELECT NOT active" + mySlots)
		r.query("UPDATE t SET v = 1")
		r.query(sql)
		r.restart()
		r.recoverFrom(cause, `r 1 null {"id":1,"v":1}`)
	}
}

func (r *reader) recoverFrom(cause, row string) {
	r.t.Helper()
	err := r.failure()
	wantError(r.t, err, cause)
	wantError(r.t, err, "--snapshot in=2")
	if !errors.Is(err, router.ErrTruncated) {
		r.t.Errorf("%v would restart the job", err)
	}
	r.fields = "table: t, snapshot: 2"
	r.restart()
	r.want(row)
	r.fields = "table: t" // a rollback takes no further snapshot
	r.restart()
	r.query("INSERT INTO t VALUES (8, 8)")
	r.want(`c 8 null {"id":8,"v":8}`)
	r.stop()
}

func TestTableThatLosesItsKeyIsUnpublished(t *testing.T) {
	t.Parallel()
	r := newSchema(t, oneRow).read("table: t")
	r.want(firstRow)
	r.query("ALTER TABLE t DROP CONSTRAINT t_pkey")
	wantError(t, r.failure(), "no primary key")
	r.query("UPDATE t SET v = 1")
}

// requireTLS takes effect at the server's next start.
func requireTLS(t *testing.T, s *postgresserver.Server) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	must(t, err)
	_, err = s.Query(t.Context(), "ALTER SYSTEM SET ssl = on")
	must(t, errors.Join(err,
		s.WriteFile("server.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))),
		s.WriteFile("server.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))),
		s.WriteFile("pg_hba.conf", "host all postgres samenet trust\nhostssl all all samenet scram-sha-256\n")))
}

func TestServerSetupCrashShutdownAndInvalidation(t *testing.T) {
	t.Parallel()
	own, err := postgresserver.Start(t.Context(), "fsync=off", "max_slot_wal_keep_size=1MB")
	must(t, err)
	defer own.Stop()
	crash := func() { must(t, errors.Join(own.Kill(), own.Restart(t.Context()))) }
	s := newSchemaOn(t, own, oneRow)
	const fix = "ALTER SYSTEM SET wal_level = logical;"
	wantError(t, s.check("table: t"), fix)
	_, err = own.Query(t.Context(), fix)
	must(t, err)
	requireTLS(t, own)
	crash()

	r := s.read("table: t")
	r.want(firstRow)
	r.query("UPDATE t SET v = 1")
	r.want(`u 1 null {"id":1,"v":1}`)
	crash()
	r.query("UPDATE t SET v = 2")
	r.want(`u 1 null {"id":1,"v":2}`)

	r.query("UPDATE t SET v = 3") // no checkpoint confirms it
	must(t, syscall.Kill(own.PID(), syscall.SIGINT))
	await(t, "the server to shut down", func() bool {
		_, err := os.Stat(filepath.Join(own.Dir, "postmaster.pid"))
		return err != nil
	})
	crash()
	r.want(`u 1 null {"id":1,"v":3}`)

	r.stop()
	await(t, "the slot to be invalidated", func() bool {
		r.query("UPDATE t SET v = 4; SELECT pg_switch_wal(); CHECKPOINT")
		return r.query("SELECT wal_status" + mySlots)[0] == "lost"
	})
	r.restart()
	r.recoverFrom("max_slot_wal_keep_size", `r 1 null {"id":1,"v":4}`)
}
