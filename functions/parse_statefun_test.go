package functions_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

const statefunDocuments = `kind: io.statefun.endpoints.v1/http
spec:
  functions: shop/*
  urlPathTemplate: http://fn.invalid/{function.name}
  timeouts: {call: 3min}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: shop/in, address: embedded, topics: [{topic: in, valueType: shop/Item, targets: [shop/cart]}]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: shop/out, address: embedded}
`

const statefunSingleRoot = `version: "3.0"
module:
  meta: {type: remote}
  spec:
    endpoints:
      - endpoint:
          meta: {kind: http}
          spec: {functions: shop/*, urlPathTemplate: "http://fn.invalid/{function.name}", timeouts: {call: 3min}}
    ingresses:
      - ingress:
          meta: {type: io.statefun.kafka/ingress, id: shop/in}
          spec: {address: embedded, topics: [{topic: in, valueType: shop/Item, targets: [shop/cart]}]}
    egresses:
      - egress:
          meta: {type: io.statefun.kafka/egress, id: shop/out}
          spec: {address: embedded}
`

func TestStateFunLayoutsAreEquivalent(t *testing.T) {
	want, _ := json.Marshal(parsed(t, statefunDocuments, nil))
	got, _ := json.Marshal(parsed(t, statefunSingleRoot, nil))
	if string(got) != string(want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	var job functions.Job
	if err := json.Unmarshal(got, &job); err != nil {
		t.Fatal(err)
	}
	if err := job.Validate(); err != nil || job.Name != "shop" || job.Ingresses[0].Start.Type != "latest" {
		t.Errorf("job %s: %v", got, err)
	}
	if start := parsed(t, statefunDocuments+"---\nkind: weir.v1/job\n", nil).Ingresses[0].Start; start.Type != "earliest" {
		t.Errorf("with a Weir document, the start is %s", start.Type)
	}
}

func TestStateFunTransportAndPlayground(t *testing.T) {
	job := parsed(t, statefunDocuments+`---
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/cart
  urlPathTemplate: https://cart.invalid
  maxNumBatchRequests: -1
  transport:
    type: io.statefun.transports.v1/async
    call: 5 s
    connect: 1s
    pool_ttl: 2s
    pool_size: 7
    payload_max_bytes: 1000
    trust_cacerts: classpath:/ca.pem
    client_cert: file:/tls/cert.pem
    client_key: /tls/key.pem
    client_key_password: classpath:password
---
kind: io.statefun.playground.v1/egress
spec: {port: 8091, topics: [receipts]}
`, nil)
	cart := functions.TypeName{Namespace: "shop", Name: "cart"}
	want := &functions.Endpoint{
		Functions: cart, URL: "https://cart.invalid", CallTimeout: 5 * time.Second, ConnectTimeout: time.Second,
		IdleTimeout: 2 * time.Second, Connections: 7, MaxBytes: 1000,
		TLS: &functions.TLS{CA: "ca.pem", Cert: "/tls/cert.pem", Key: "/tls/key.pem", KeyPassword: "${file:password}"},
	}
	if got := job.EndpointFor(cart); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if out := job.Egresses[1]; job.Playground.EgressPort != 8091 || out.ID != functions.PlaygroundEgress || out.Topic != "receipts" {
		t.Errorf("playground %+v with egress %+v", job.Playground, out)
	}
}

func TestFunctionNamesCannotRedirectAnEndpoint(t *testing.T) {
	job := parsed(t, strings.Replace(statefunDocuments, "fn.invalid", "{function.name}:8000", 1), nil)
	for _, name := range []string{"", "..", "a/b", "a?b", "a@b", "other.invalid", "*"} {
		if job.EndpointFor(functions.TypeName{Namespace: "shop", Name: name}) != nil {
			t.Errorf("name %q is accepted", name)
		}
	}
}

func TestBadStateFunDocuments(t *testing.T) {
	for _, c := range [][4]string{
		{statefunDocuments, "shop/*", "shop/c*", "3:14: functions:"},
		{statefunDocuments, "shop/*", "other/*", "no module has function shop/cart"},
		{statefunDocuments, "http://", "grpc://", "4:20: urlPathTemplate must start with http://"},
		{statefunDocuments, "http://", "http://user:secret@", "must not contain credentials"},
		{statefunDocuments, "http://", "http+unix:///", "path of a .sock file"},
		{statefunDocuments, "function.name", "function.id", "placeholder"},
		{statefunDocuments, "3min", "0", "at least 1ms"},
		{statefunDocuments, "kind", statefunDocuments + "---\nkind", "shop/* has two endpoints"},
		{"apiVersion: v1\nkind: ConfigMap", "", "", "save its module.yaml entry"},
		{statefunSingleRoot, "kind: http", "kind: grpc", `7:24: unknown meta.kind "grpc"`},
		{statefunSingleRoot, "kafka/egress", "kinesis/egress", "15:24: kind io.statefun.kinesis.v1/egress"},
		{statefunSingleRoot, "spec: {address: embedded}", "", "has no spec"},
	} {
		_, err := functions.ParseJob([]byte(strings.Replace(c[0], c[1], c[2], 1)), "module.yaml", nil)
		if err == nil || !strings.Contains(err.Error(), c[3]) {
			t.Errorf("%.30q: got %v, want %q", c[2], err, c[3])
		}
	}
}

func TestStateFunTransportAsItsManualSpellsIt(t *testing.T) {
	e := parsed(t, `kind: io.statefun.endpoints.v2/http
spec: {functions: a/*, urlPathTemplate: "https://fn.invalid", transport: {pool_ttl: 0, trust_cacerts: ~/ca.pem}}`, nil).Endpoints()[0]
	if e.IdleTimeout != time.Hour || e.TLS.CA != "ca.pem" {
		t.Errorf("endpoint %+v with %+v", e, e.TLS)
	}
}

func TestStateFunFileWithoutEndpointsUsesItsProject(t *testing.T) {
	const source = "kind: io.statefun.kafka.v1/ingress\nspec: {id: a/in, address: embedded, topics: [{topic: in, targets: [a/b]}]}\n"
	job, err := functions.ParseProjectJob([]byte(source), "module.yaml", nil, "demo.wasm")
	if err != nil || job.Name != "demo" || len(job.Warnings) != 1 || !job.Ingresses[0].AwaitTopics || job.Ingresses[0].Start.Type != "latest" {
		t.Errorf("job %+v, error %v", job, err)
	}
	if _, err := functions.ParseJob([]byte(source), "module.yaml", nil); err == nil || strings.Contains(err.Error(), "consumerGroupId") {
		t.Errorf("without a project: %v", err)
	}
	if parsed(t, source+"---\nkind: weir.v1/module\nspec: {file: a.wasm}", nil).Ingresses[0].AwaitTopics {
		t.Error("a Weir file may name a missing topic")
	}
}

func TestUnknownFieldsAreWarningsOnlyInStateFunFiles(t *testing.T) {
	const source = `kind: io.statefun.endpoints.v2/http
spec: {functions: a/*, urlPathTemplate: "http://fn.invalid", transport: {maxNumBatchRequests: 200}}
---
kind: io.statefun.kafka.v1/egress
spec: {id: a/out, address: "kafka.invalid:9092", consumerGroupId: a}
`
	job := parsed(t, source, nil)
	if got := job.Endpoints()[0].MaxBatch; got != 1000 {
		t.Errorf("the misplaced field set the batch size to %d", got)
	}
	_, err := functions.ParseJob([]byte(source+"---\nkind: weir.v1/job\nspec: {name: a}"), "module.yaml", nil)
	for _, want := range []string{`unknown field "maxNumBatchRequests"`, `unknown field "consumerGroupId"`} {
		if !strings.Contains(fmt.Sprint(job.Warnings), want) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %s in the warnings %v, and in the error with a Weir document: %v", want, job.Warnings, err)
		}
	}
}
