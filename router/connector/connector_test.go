package connector_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/internal/testconnector/ledger"
	"github.com/weir-run/weir/router/internal/testconnector/tape"
	"github.com/weir-run/weir/router/routertest"
)

func TestMain(m *testing.M) {
	adapters.RegisterConnectors()
	connector.Register(tape.Connector, ledger.Connector, local) // the product has no other code for them
	m.Run()
}

const (
	tapeAddress = "localhost:6000"
	ledgerURL   = "ledger://localhost/shop"
	password    = `pa"ss word`

	moduleYAML = `kind: weir.v1/job
spec: {name: shop, parallelism: 2}
---
kind: weir.v1/module
spec: {file: shop.wasm, retry: {attempts: 1}}
---
kind: weir.test/tape
spec:
  id: orders
  address: localhost:6000
  format: json
  key: value.key
  targets: [shop/order]
---
kind: weir.test/ledger
spec:
  id: totals
  url: ledger://localhost/shop
  password: ${env:WEIR_SECRET_LEDGER}
`
)

var env = connector.Env{Secret: func(string) (string, error) { return password, nil }}

// parse parses moduleYAML after replacing pairs of texts.
func parse(edits ...string) (*functions.Job, error) {
	return functions.ParseJob([]byte(strings.NewReplacer(edits...).Replace(moduleYAML)), "module.yaml", nil)
}

func mustParse(t *testing.T, edits ...string) *functions.Job {
	t.Helper()
	job, err := parse(edits...)
	if err != nil {
		t.Fatal(err)
	}
	return job
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "ss word") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got error %v, want %q and no password", err, text)
	}
}

func TestTapeConforms(t *testing.T) {
	var server *tape.Server
	routertest.TestSource(t, routertest.Source{
		Create: func(t *testing.T, _ int) functions.Ingress {
			server = tape.Serve(tapeAddress)
			return mustParse(t).Ingresses[0]
		},
		Open: func(s routertest.IngressSetup) (router.Ingress, error) {
			return env.OpenIngress(&router.IngressRequest{Spec: &s.Ingress, Task: s.Task, Tasks: s.Tasks, Positions: s.Positions})
		},
		Append: func(_ *testing.T, _ *functions.Ingress, records []routertest.Record) {
			for _, r := range records {
				server.Append(r.Partition, r.Value)
			}
		},
	})
}

func TestLedgerConforms(t *testing.T) {
	var db *ledger.Database
	out := mustParse(t).Egresses[0]
	routertest.TestSink(t, routertest.Sink{
		Create: func(*testing.T) string { db = ledger.Serve(ledgerURL, password); return out.Topic },
		Open: func(string) (router.Egress, error) {
			return env.OpenEgress(&router.EgressRequest{Cluster: out.Cluster})
		},
		Encode: func(_, number []byte) []byte { return fmt.Appendf(nil, "[%s]", number) },
		Read: func(testing.TB, string) (records []routertest.Record) {
			for _, r := range db.Rows() {
				records = append(records, routertest.Record{Key: r.Key, Value: r.Value[1 : len(r.Value)-1]})
			}
			return records
		},
	})
}

func TestBadDocumentIsRefusedWithItsLine(t *testing.T) {
	for _, c := range [][3]string{
		{"test/tape", "test/tap", "7:7: unknown kind \"weir.test/tap\"\n  did you mean \"weir.test/tape\"?"},
		{"password:", "pasword:", "19:3: unknown field \"pasword\"\n  did you mean \"password\"?"},
		{"address: localhost:6000", "", "9:3: address is missing"},
		{"localhost:6000", `""`, "10:12: address is missing"},
		{"localhost:6000", "a,localhost:6000", "10:12: address must be host:port"},
		{"format: json", "tracks: many", `11:11: tracks: "many" is not a whole number`},
		{"format: json", "tracks: 0", "11:11: tracks: must be at least 1"},
		{"format: json", "interval: 5", "11:13: interval must be a duration"},
		{"id: totals", "id: totals\n  refused: drop", "18:12: refused must be one of dead-letter, suspend"},
		{"id: totals", "id: totals\n  delivery: twice", `18:13: delivery "twice" is not known`},
		{"${env:WEIR_SECRET_LEDGER}", "hunter2", "19:13: password must be a reference"},
		{"//localhost", "//ann:hunter2@localhost", "18:8: url must be a URL without a password"},
		{"//localhost", "//a,localhost", "18:8: url must be a URL with one host"},
		{"//localhost", "//", "18:8: url must be a URL with one host"},
		{"t/shop", "t/shop?host=other", "18:8: url must be a URL without other query parameters"},
		{"ledger:", "http:", "18:8: url must be a URL that starts with ledger://"},
	} {
		_, err := parse(c[0], c[1])
		wantError(t, err, "module.yaml:"+c[2])
	}
}

func TestPolicyChecksDeclaredFields(t *testing.T) {
	job := mustParse(t)
	job.StoreDeadLetters = true
	hosts, secrets := []string{tapeAddress, "localhost:7000"}, []string{"env:WEIR_SECRET_LEDGER"}
	check := func(hosts, secrets []string) error {
		return access.Policy{access.Host: hosts, access.Secret: secrets}.CheckJob(job, access.Environment{})
	}
	if err := check(hosts, secrets); err != nil {
		t.Error(err)
	}
	wantError(t, check(hosts[1:], secrets), `does not allow "localhost:6000"`)
	wantError(t, check(hosts[:1], secrets), `does not allow "localhost:7000"`)
	wantError(t, check(hosts, nil), `does not allow "env:WEIR_SECRET_LEDGER"`)
}

// A job in JSON, or one that a later release stored, can have settings that the parser never makes.
func TestUnknownSettingsFailClosed(t *testing.T) {
	everything := access.Policy{access.Host: {"*:*"}, access.Secret: {"*"}, access.WriteTopic: {"*"}}
	for want, edit := range map[string]func(*functions.ConnectorSettings){
		`no ingress of kind "weir.v9/tape"`:     func(s *functions.ConnectorSettings) { s.Kind = "weir.v9/tape" },
		`no ingress of kind "weir.v1/file"`:     func(s *functions.ConnectorSettings) { s.Kind = "weir.v1/file" },
		`no ingress of kind "weir.test/ledger"`: func(s *functions.ConnectorSettings) { s.Kind = "weir.test/ledger" },
		`unknown field "proxy"`:                 func(s *functions.ConnectorSettings) { s.Values["proxy"] = "localhost:1" },
		`unknown field "tls"`:                   func(s *functions.ConnectorSettings) { s.TLS = &functions.TLS{} },
	} {
		job := mustParse(t)
		edit(job.Ingresses[0].Settings)
		wantError(t, job.Validate(), want)
		wantError(t, everything.CheckJob(job, access.Environment{}), want)
		_, err := env.OpenIngress(&router.IngressRequest{Spec: &job.Ingresses[0], Tasks: 1})
		wantError(t, err, want)
	}
	job := mustParse(t)
	job.Ingresses[0].Cluster.Settings = job.Egresses[0].Cluster.Settings
	job.Egresses[0].Cluster.Address = "ledger://localhost/other"
	wantError(t, job.Validate(), "egress totals has settings that do not match")
	wantError(t, job.Validate(), "only the cluster of an egress")
	wantError(t, everything.CheckJob(job, access.Environment{}), "only the cluster of an egress")
}

func TestKindWithoutDependenciesCannotRegister(t *testing.T) {
	defer func() { wantError(t, fmt.Errorf("%v", recover()), "would escape namespace policies") }()
	functions.RegisterConnectorKind(&functions.ConnectorKind{Name: "weir.test/blind", Role: functions.IngressRole, Fields: []functions.Field{{Name: "host"}}})
}

// local has the field types that tape and ledger lack, and resolves a text as a secret.
var local = &connector.Connector{
	Kinds: []*functions.ConnectorKind{{Name: "weir.test/local", Role: functions.IngressRole, Bounded: true, Fields: []functions.Field{
		{Name: "path", Type: functions.FileField, Required: true}, {Name: "tls", Type: functions.TLSField},
		{Name: "sync", Type: functions.BooleanField, Default: "true"}, {Name: "text"},
	}}},
	OpenIngress: func(env connector.Env, r *router.IngressRequest) (router.Ingress, error) {
		_, err := env.Secret(r.Spec.Settings.Text("text"))
		return nil, err
	},
}

func TestConnectorGetsOnlyAllowedFilesAndDeclaredSecrets(t *testing.T) {
	job := mustParse(t, "test/tape", "test/local", "address: localhost:6000", "path: /in/a\n  tls: {ca: /in/ca.pem}\n  sync: no\n  text: $${env:X}")
	if !job.Bounded() || job.Ingresses[0].Settings.Bool("sync") {
		t.Errorf("got %+v, want a bounded ingress without sync", job.Ingresses[0].Settings)
	}
	for _, file := range []string{"/in/a", "/in/ca.pem"} {
		wantError(t, access.Policy{}.CheckJob(job, access.Environment{}), file)
	}
	for want, verdict := range map[string]error{"path: outside": errors.New("outside"), "has not declared this secret": nil} {
		confined := connector.Env{Secret: env.Secret, AllowFile: func(string) error { return verdict }}
		_, err := confined.OpenIngress(&router.IngressRequest{Spec: &job.Ingresses[0]})
		wantError(t, err, want)
	}
}

func TestSchemaIncludesRegisteredKinds(t *testing.T) {
	for _, want := range []string{`"weir.test/ledger"`, `"required": [ "id", "url" ]`, `"enum": [ "dead-letter", "suspend" ]`, "The number of partitions."} {
		if !bytes.Contains(functions.JSONSchema(), []byte(want)) {
			t.Errorf("the schema lacks %s", want)
		}
	}
}

func TestStoredEgressStaysReadable(t *testing.T) {
	var stored functions.Egress
	golden, err := os.ReadFile("testdata/egress-v1.json")
	if err := errors.Join(err, json.Unmarshal(golden, &stored)); err != nil {
		t.Fatal(err)
	}
	if want := mustParse(t).Egresses[0]; !reflect.DeepEqual(stored, want) {
		t.Errorf("got %+v, want %+v", stored, want)
	}
}

func TestDeadLettersGoToTheFirstKafkaEgress(t *testing.T) {
	job := mustParse(t, "LEDGER}", "LEDGER}\n---\nkind: io.statefun.kafka.v1/egress\nspec: {id: out, address: localhost:1}")
	if c, ok := job.DeadLetterCluster(); !ok || c.Address != "localhost:1" || job.Ingresses[0].Cluster != c {
		t.Errorf("functions use %+v, and the ingress uses %+v", c, job.Ingresses[0].Cluster)
	}
}
