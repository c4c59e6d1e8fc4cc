package postgresio

import (
	"encoding/json"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/postgresio/internal/pgconnect"
)

func settings(url string) *functions.ConnectorSettings {
	functions.RegisterConnectorKind(Connector.Kinds[0])
	return &functions.ConnectorSettings{Kind: Connector.Kinds[0].Name, ID: "out", Values: map[string]string{"url": url, "table": "t"}}
}

func TestURLNamesOnlyTCPHosts(t *testing.T) {
	for url, want := range map[string]string{
		"postgres://app:hunter2@db/shop":                 "without a password",
		"postgres://app@db/shop?password=hunter2":        "query parameters",
		"postgres://app@db/shop?host=other":              "query parameters",
		"postgres://app@db/shop?passfile=file":           "query parameters",
		"postgres://app@/shop":                           "one host",
		"postgres://app@a,/shop":                         "one host",
		"postgres://app@a,b:0/shop":                      "port",
		"postgres://app:hunter2,x@a,b/shop":              "without a password",
		"postgres://app@db?connect_timeout=1s":           "connect_timeout",
		"postgres://app@db?target_session_attrs=standby": "primary",
		"postgres://db/shop":                             "user is missing",
		"postgres://app@db/shop%00":                      "%00",
		"postgres://app@db:70000/shop":                   "port",
		"postgres://app@db/shop?sslmode=yes":             "sslmode",
	} {
		err := (&functions.Egress{Cluster: functions.Cluster{Settings: settings(url)}}).Connector().Validate()
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", url, err, want)
		}
	}
}

func TestNamespacePolicyChecksHostSecretAndFiles(t *testing.T) {
	functions.RegisterConnectorKind(Connector.Kinds[0])
	job, err := functions.ParseJob([]byte(`{kind: weir.v1/job, spec: {name: shop}}
---
{kind: weir.v1/module, spec: {file: shop.wasm}}
---
kind: weir.v1/postgres-egress
spec: {id: out, url: "postgres://app@[::1]:6432,db/shop", table: t, password: "${env:WEIR_SECRET_PG}", tls: {ca: /certs/ca.pem}}
`), "module.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	policy := access.Policy{access.Host: {"db:5432", "[::1]:6432"}, access.Secret: {"env:WEIR_SECRET_PG"}, access.File: {"/certs/ca.pem"}}
	if err := policy.CheckJob(job, access.Environment{}); err != nil {
		t.Fatal(err)
	}
	for kind, allowed := range policy {
		policy[kind] = append([]string{allowed[0] + "0"}, allowed[1:]...)
		if err := policy.CheckJob(job, access.Environment{}); err == nil || !strings.Contains(err.Error(), `"`+allowed[0]+`"`) {
			t.Errorf("without %s: got %v", allowed[0], err)
		}
		policy[kind] = allowed
	}
}

func TestEnvironmentOfTheServerIsIgnored(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	if err := os.WriteFile(filepath.Join(home, ".pgpass"), []byte("*:*:*:*:operator\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name := range strings.FieldsSeq("HOST PORT USER DATABASE PASSWORD OPTIONS TZ SSLMODE SSLCERT SSLKEY SSLROOTCERT TARGETSESSIONATTRS REQUIREAUTH") {
		t.Setenv("PG"+name, filepath.Join(home, "operator"))
	}
	c, err := pgconnect.Config(connector.Env{}, settings("postgres://app@db"))
	if err != nil || c.Host != "db" || c.Port != 5432 || c.User != "app" || c.Database != "app" || c.Password != "" || len(c.RuntimeParams) != 2 {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestStoredForms(t *testing.T) {
	l := new(lane)
	l.marker.Store(5)
	l.previous.Store(3)
	cookie, ddl := l.CookieWith([]uint64{5, 8}), (&table{MarkerSchema: "public"}).markerDDL()
	got := fmt.Sprintf("%s\n%x\n%s\n", Connector.Kinds[0].Destination(settings("postgresql://app@db/shop?sslmode=require")), cookie, strings.Join(ddl, "\n"))
	if want, err := os.ReadFile("testdata/stored-1.golden"); string(want) != got {
		t.Errorf("got %s, want %s (%v)", got, want, err)
	}
	for want, pending := range map[uint64][]router.Pending{3: {{Number: 5}, {Number: 8}}, 5: {{Number: 8}}, 8: nil} {
		if got := lastPublished(cookie, pending); got != want {
			t.Errorf("with %v pending, the database must have outbox %d, not %d", pending, want, got)
		}
	}
}

// FuzzDecode checks that only valid JSON is accepted, and that integers keep their values.
func FuzzDecode(f *testing.F) {
	scalars := strings.Fields("int8 text numeric float4 bool uuid bytea jsonb timestamptz date timetz interval bit")
	for i, value := range []string{`-1.20e3`, `"\ud83d\ude00"`, `"1.5"`, `0.1`, `[true]`, `"{}"`, `{"0":1}`, `[[{}]]`, `"2026-01-31 12:00:00.5+01"`, `{"$weir":"Date","value":null}`} {
		f.Add(byte(i), []byte(`[`+value+`]`), []byte(`{"v":`+value+`}`))
	}
	f.Fuzz(func(t *testing.T, kind byte, key, value []byte) {
		target := &table{Kind: "r", Columns: []column{{Name: "v", Scalar: scalars[int(kind)%len(scalars)], Typmod: -1, Array: kind > 200, CanInsert: true}}}
		target.Indexes = []index{{Columns: []string{"v"}, Equals: []string{"="}, Primary: true, Plain: true, Arbiter: true}}
		if err := target.link(settings("")); err != nil {
			t.Fatal(err)
		}
		var s rowSet
		s.reset([]*table{target})
		s.add(0, origin{}, nil, &router.EgressRecord{Key: key, Value: value})
		if s.add(0, origin{}, nil, &router.EgressRecord{Key: key, Value: []byte("{}")}); s.rows[0].cause != nil {
			return
		}
		if !json.Valid(value) {
			t.Fatalf("accepted %q", value)
		}
		var parsed struct{ V json.Number }
		if kind == 0 && json.Unmarshal(value, &parsed) == nil {
			if want, ok := new(big.Rat).SetString(string(parsed.V)); ok && want.RatString() != string(s.value(&s.rows[0], target.key[0])) {
				t.Errorf("%s became %s", value, s.text)
			}
		}
	})
}
