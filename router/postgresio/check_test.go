//go:build postgres

package postgresio_test

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func (s *schema) check(table, fields string) (note string, err error) {
	return env.Check(s.t.Context(), s.job(s.document("out", table, fields)).Egresses[0].Connector())
}

func TestDeploymentErrorsGiveTheSQLThatFixesThem(t *testing.T) {
	s := newSchema(t, "CREATE TABLE t (k int PRIMARY KEY, n serial)").asRole()
	for _, cause := range []string{"GRANT INSERT, SELECT, UPDATE ON", "cannot create Weir's tables"} {
		_, err := s.check("t", "")
		wantError(t, err, cause)
		_, fix, _ := strings.Cut(err.Error(), "run:")
		s.query(fix)
	}
	if note, err := s.check("t", ""); err != nil || !strings.Contains(note, "by (k); without the DELETE privilege") {
		t.Fatalf("got %q, %v", note, err)
	}
	k := s.sink("")
	k.publish(`1 => {}`, `1 => `)
	k.want("TABLE t", "1|1")
	k.wantRefusals("DELETE privilege")
}

func TestDeploymentCheck(t *testing.T) {
	s := newSchema(t, `CREATE TABLE t (); CREATE TABLE "Mixed Case" (); CREATE TABLE "a.""b" ();
		CREATE TABLE u (a int); CREATE UNIQUE INDEX ON u (a) WHERE a > 0; CREATE VIEW v AS SELECT 1`)
	for _, name := range []string{"T", "Mixed Case", `"a.""b"`} {
		_, err := s.check(name, "")
		must(t, err)
	}
	for _, c := range [][3]string{{`"T"`, "", "does not exist"}, {"v", "", "view"}, {"t", "key: [x]", "not a column"}, {"u", "key: [a]", "CREATE UNIQUE INDEX"},
		{"t", "versionColumn: x", "versionColumn"}, {"t", "markerSchema: nowhere", "schema nowhere"}} {
		_, err := s.check(c[0], c[1])
		wantError(t, err, c[2])
	}
	for _, c := range [][2]string{{"SET default_transaction_read_only = on", "read-only"}, {"PASSWORD 'other'", "password authentication failed"}} {
		s.query("ALTER ROLE ME " + c[0])
		_, err := s.asRole().check("t", "")
		wantError(t, err, c[1])
	}
}

func TestDeploymentTriesTheStatements(t *testing.T) {
	s := newSchema(t, `CREATE SCHEMA ME_types; CREATE TYPE ME_types.mood AS ENUM ('ok'); CREATE TABLE t (k int PRIMARY KEY, m ME_types.mood, n serial);
		GRANT ALL ON SCHEMA ME TO ME; GRANT INSERT, UPDATE (m), SELECT (m) ON t TO ME; ALTER DEFAULT PRIVILEGES FOR ROLE ME GRANT SELECT ON TABLES TO PUBLIC`).asRole()
	_, err := s.check("t", "")
	wantError(t, err, "GRANT USAGE ON SCHEMA")
	_, fix, _ := strings.Cut(err.Error(), "run:")
	s.query(fix)
	_, err = s.check("t", "")
	wantError(t, err, "permission denied for table")
	s.query("GRANT SELECT ON t TO ME")
	if note, err := s.check("t", ""); err != nil || !strings.Contains(note, "PUBLIC can access Weir's tables") {
		t.Fatalf("got %q, %v", note, err)
	}
	s.want("TABLE t; SELECT to_regclass('weir_markers')", "NULL")
	k := s.sink("")
	k.publish(`1 => {"m":"ok"}`, `1 => {"n":5}`)
	k.want("TABLE t", "1|ok|1")
	k.wantRefusals("UPDATE privilege")
}

func TestTLS(t *testing.T) {
	s := newSchema(t, "CREATE TABLE t ()")
	s.url += "?sslmode=require"
	_, err := s.check("t", "")
	wantError(t, err, "refused TLS")

	issuer := httptest.NewTLSServer(nil) // for its certificate, which is valid for 127.0.0.1
	issuer.Close()
	key, err := x509.MarshalPKCS8PrivateKey(issuer.TLS.Certificates[0].PrivateKey)
	must(t, err)
	must(t, server.WriteFile("server.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))))
	must(t, server.WriteFile("server.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}))))
	setSSL := func(value string) {
		must(t, server.WriteFile("postgresql.auto.conf", "ssl = "+value))
		s.awaitTrue("SELECT pg_reload_conf() AND current_setting('ssl') = '" + value + "'")
	}
	setSSL("on")
	defer setSSL("off")
	ca := "ca: " + filepath.Join(server.Dir, "server.crt")
	for _, c := range [][3]string{
		{"require", "", ""}, {"verify-full", "", "unknown authority"}, {"verify-ca", "", "unknown authority"}, {"", "tls: true", "unknown authority"},
		{"", "tls: {" + ca + "}", ""}, {"", "tls: {serverName: other, " + ca + "}", "not other"}, {"verify-ca", "tls: {serverName: other, " + ca + "}", ""},
	} {
		s.url = server.URL() + "?sslmode=" + c[0]
		if note, err := s.check("t", c[1]); c[2] != "" {
			wantError(t, err, c[2])
		} else if err != nil || !strings.Contains(note, "appends to") {
			t.Errorf("%q: got %q, %v", c, note, err)
		}
	}
}
