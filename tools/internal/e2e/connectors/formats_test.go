//go:build e2e

package connectors

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/router/kafkaio"
)

var apicurio = flag.String("apicurio", "", "the jar of Apicurio Registry, to use instead of a fake; see make test-registry")

const (
	orderSchema = `{"type":"record","name":"%s","fields":[{"name":"k","type":"string"},{"name":"at","type":"long"}]}`
	formatsJob  = `{kind: weir.v1/module, spec: {file: echo.wasm}}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: test/in
  address: embedded
  schemaRegistry: {url: %[1]q}
  topics: [{topic: %[2]s, create: 1, %[3]s, targets: [test/echo]}]
---
{kind: io.statefun.kafka.v1/egress, spec: {id: out, address: embedded, create: 1, topic: %[4]s, %[5]s}}
`
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// startRegistry returns the URL of an empty registry.
func startRegistry(t *testing.T) string {
	if *apicurio == "" {
		fake := srfake.New()
		t.Cleanup(fake.Close)
		return fake.URL()
	}
	address := must(loopback.Free(1))[0]
	host, port, _ := net.SplitHostPort(address)
	cmd := exec.Command("java", "-XX:TieredStopAtLevel=1", "-Dquarkus.log.level=ERROR", "-Dquarkus.http.host="+host, "-Dquarkus.http.port="+port, "-jar", *apicurio)
	cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
	gone := must(child.Start(cmd))
	t.Cleanup(func() { check(t, child.Kill(cmd, gone)) })
	api := "http://" + address + "/apis/ccompat/v6"
	check(t, apiclient.Poll(t.Context(), 3*time.Minute, 200*time.Millisecond, func() (bool, error) {
		_, err := must(sr.NewClient(sr.URLs(api))).Subjects(t.Context())
		return err == nil, nil
	}))
	return api
}

// formats is a server whose jobs reach a registry through a proxy.
type formats struct {
	server   *binary.Server
	registry *sr.Client
	down     atomic.Bool // the proxy drops connections

	dir, broker, proxy string
}

func TestFormatsInAJob(t *testing.T) {
	api := startRegistry(t)
	f := &formats{dir: t.TempDir(), registry: must(sr.NewClient(sr.URLs(api)))}
	forward := httputil.NewSingleHostReverseProxy(must(url.Parse(api)))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.down.Load() {
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	check(t, guest.Build(t.Context(), filepath.Join(f.dir, "echo.wasm"), "./testdata/echo"))
	broker := must(kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"}))
	defer broker.Close()
	f.broker, f.proxy = broker.Address(), proxy.URL
	f.server = must(binary.Start(t.Context(), binary.Config{Path: must(binary.Find()), Data: t.TempDir(), Kafka: f.broker}))
	defer f.server.Kill()
	t.Run("ValuesSurviveEveryFormat", f.roundTrip)
	t.Run("OutageLosesNothing", f.outage)
	t.Run("InvalidRecordsCanBeRedriven", f.redrive)
}

func (f *formats) deploy(t *testing.T, from, decoding, to, encoding string) error {
	if strings.Contains(encoding, "schema") {
		encoding += fmt.Sprintf(", schemaRegistry: {url: %q}", f.proxy)
	}
	check(t, os.WriteFile(filepath.Join(f.dir, "module.yaml"), fmt.Appendf(nil, formatsJob, f.proxy, from, decoding, to, encoding), 0o600))
	return f.server.Deploy(t.Context(), f.dir, "echo")
}

func (f *formats) register(t *testing.T, name string) int {
	return must(f.registry.RegisterSchema(t.Context(), name, sr.Schema{Schema: fmt.Sprintf(orderSchema, name)}, -1, -1))
}

func framed(id int, payload string) string {
	return string(must(new(sr.ConfluentHeader).AppendEncode(nil, id, nil))) + payload
}

func (f *formats) produce(t *testing.T, topic string, values ...string) {
	kafka := must(kgo.NewClient(kgo.SeedBrokers(f.broker)))
	defer kafka.Close()
	for _, value := range values {
		check(t, kafka.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
}

// expect checks that the topic's committed values contain the given texts, in order.
func (f *formats) expect(t *testing.T, topic string, texts ...string) {
	t.Helper()
	kafka := must(kgo.NewClient(kgo.SeedBrokers(f.broker), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	defer kafka.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(texts) > 0 {
		for _, r := range kafka.PollFetches(ctx).Records() {
			if len(texts) == 0 || !strings.Contains(string(r.Value), texts[0]) {
				t.Fatalf("%s: got %q, want %q", topic, r.Value, texts)
			}
			texts = texts[1:]
		}
		check(t, ctx.Err())
	}
}

// roundTrip makes each version of the job read what the one before wrote.
func (f *formats) roundTrip(t *testing.T) {
	const value = `{"at":1,"k":"a"}`
	from, format := "start", "json"
	if err := f.deploy(t, from, "key: value..k", "unused", "format: json"); err == nil || !strings.Contains(err.Error(), "module.yaml:8:") {
		t.Errorf("deploying a bad expression: %v", err)
	}
	for i, step := range []struct{ format, settings, want string }{
		{"avro", ", schema: '" + fmt.Sprintf(orderSchema, "Order") + "'", "\x02a\x02"},
		{"protobuf", `, schema: 'syntax = "proto3"; message Order { string k = 1; int64 at = 2; }'`, "\x00\x0a\x01a\x10\x01"},
		{"cloudevents", ", cloudEvents: {type: order}", value},
		{"cloudevents", ", cloudEvents: {type: order, mode: structured}", `"data":` + value},
		{"json", "", value},
	} {
		to := fmt.Sprint(step.format, i)
		check(t, f.deploy(t, from, "key: value.k, filter: value.at > 0, format: "+format, to, "format: "+step.format+step.settings))
		if i == 0 {
			f.produce(t, from, `{"at":0,"k":"a"}`, value, value)
		}
		f.expect(t, to, step.want, step.want)
		from, format = to, step.format
	}
}

func (f *formats) outage(t *testing.T) {
	id := f.register(t, "Outage")
	check(t, f.deploy(t, "outage", "key: value.k, format: avro", "resumed", "format: json"))
	f.down.Store(true)
	defer f.down.Store(false)
	f.produce(t, "outage", framed(id, "\x02b\x02"), framed(id, "\x02b\x04"))
	for range 2 {
		awaitOutput(t, f.server, "is paused: schema registry is unavailable", "jobs", "echo")
		awaitOutput(t, f.server, "<0>", "invoke", "test/echo", "b", "count") // needs a checkpoint
		check(t, f.server.Kill())
		check(t, f.server.Restart(t.Context()))
	}
	awaitOutput(t, f.server, "is paused", "jobs", "echo")
	f.down.Store(false)
	f.expect(t, "resumed", `"at":1`, `"at":2`)
	awaitOutput(t, f.server, "<2>", "invoke", "test/echo", "b", "count")
}

func (f *formats) redrive(t *testing.T) {
	next := f.register(t, "Known") + 1
	check(t, f.deploy(t, "invalid", "format: json, key: value.k, eventTime: value.at", "redriven", "format: json"))
	f.produce(t, "invalid", `{"at":7}`, `{"k":"c","at":"soon"}`, framed(next, "\x02c\x12"))
	for _, cause := range []string{"key value.k: no such key", "is not a timestamp", fmt.Sprintf("schema %d is not in the registry", next)} {
		awaitOutput(t, f.server, cause, "dlq", "list", "echo", "-o", "json")
		awaitOutput(t, f.server, cause, "logs", "echo")
	}
	if id := f.register(t, "Late"); id != next {
		t.Fatalf("the registry assigned ID %d instead of %d", id, next)
	}
	check(t, f.deploy(t, "invalid", `format: json, key: '"c"'`, "redriven", "format: json"))
	for range 2 {
		must(f.server.Command(t.Context(), f.dir, "dlq", "redrive", "echo", "--all"))
	}
	f.expect(t, "redriven", `"at":7`, `"soon"`, `"at":9`)
	awaitOutput(t, f.server, "<3>", "invoke", "test/echo", "c", "count")
}
