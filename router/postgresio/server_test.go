//go:build postgres

package postgresio_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/adapters"
	"github.com/weir-run/weir/internal/testenv/postgresserver"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/routertest"
)

const (
	password     = "s3cret pass"
	pollInterval = 20 * time.Millisecond
)

var (
	server, bouncer *postgresserver.Server
	env             = connector.Env{Log: slog.New(slog.DiscardHandler), Secret: func(string) (string, error) { return password, nil }}
)

func TestMain(m *testing.M) {
	adapters.RegisterConnectors()
	var err error
	// Unless the egress overrides these defaults, a crash loses commits.
	server, err = postgresserver.Start(context.Background(), "fsync=off", "synchronous_commit=off", "wal_writer_delay=10s",
		"timezone=Asia/Tokyo", "deadlock_timeout=50ms", "log_min_messages=fatal", "wal_level=logical")
	if err != nil {
		log.Panic(err)
	}
	defer server.Stop()
	if bouncer, err = server.StartBouncer(context.Background()); err != nil {
		log.Panic(err)
	}
	defer bouncer.Stop()
	m.Run()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got error %v, want %q", err, text)
	}
}

// await polls another process. Its limit only ends a test that hangs.
func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(pollInterval) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

// schema is a test's own schema. A role with the same name, written as ME in SQL, has no privileges.
type schema struct {
	t         testing.TB
	name, url string
}

func newSchema(t testing.TB, ddl string) *schema {
	s := &schema{t, "s" + strings.ToLower(rand.Text()[:10]), server.URL()}
	s.query("CREATE SCHEMA ME; CREATE ROLE ME LOGIN PASSWORD '" + password + "'; GRANT USAGE ON SCHEMA ME TO ME;" + ddl)
	return s
}

func (s *schema) asRole() *schema {
	s.url = "postgres://" + s.name + "@" + server.Address + "/postgres"
	return s
}

func (s *schema) query(sql string) []string {
	s.t.Helper()
	rows, err := server.Query(s.t.Context(), strings.ReplaceAll("SET search_path = ME; SET synchronous_commit = on;"+sql, " ME", " "+s.name))
	must(s.t, err)
	return rows
}

func (s *schema) want(sql string, want ...string) {
	s.t.Helper()
	if got := s.query(sql); !slices.Equal(got, want) {
		s.t.Errorf("%s:\n got %.300q\nwant %.300q", sql, got, want)
	}
}

func (s *schema) awaitTrue(sql string) {
	s.t.Helper()
	await(s.t, sql, func() bool { return s.query(sql)[0] == "t" })
}

const moduleYAML = `kind: weir.v1/job
spec: {name: shop, parallelism: 2}
---
kind: weir.v1/module
spec: {file: shop.wasm, retry: {attempts: 1}}
`

func (s *schema) document(id, table, fields string) string {
	return fmt.Sprintf("---\nkind: weir.v1/postgres-egress\nspec: {id: %s, url: %q, table: %q, password: '${env:WEIR_SECRET_PG}', %s}\n", id, s.url, s.name+"."+table, fields)
}

func (s *schema) job(documents string) *functions.Job {
	s.t.Helper()
	job, err := functions.ParseJob([]byte(moduleYAML+documents), "module.yaml", nil)
	must(s.t, err)
	return job
}

// sink is a recovered lane and the refusals that it has reported.
type sink struct {
	*schema
	egress   router.Egress
	lane     router.Lane
	number   uint64
	refusals []router.Refusal
}

// open opens the first egress in documents, without recovering its lane.
func (s *schema) open(lane, documents string) *sink {
	s.t.Helper()
	k, job := &sink{schema: s}, s.job(documents)
	var err error
	var shared []string
	for _, e := range job.Egresses {
		if e.Delivery == job.Egresses[0].Delivery {
			shared = append(shared, e.ID)
		}
	}
	k.egress, err = env.OpenEgress(&router.EgressRequest{
		Job: job.Name, Owner: s.name, Cluster: job.Egresses[0].Cluster, Egresses: job.Egresses, Shared: shared,
		Refuse: func(r []router.Refusal) { k.refusals = append(k.refusals, r...) },
	})
	must(s.t, err)
	s.t.Cleanup(func() { k.egress.Close() })
	k.lane, err = k.egress.Lane(lane)
	must(s.t, err)
	return k
}

func (k *sink) recovered() *sink {
	k.t.Helper()
	must(k.t, k.lane.Recover(k.t.Context(), false, 0, nil, nil))
	return k
}

// sink returns a new lane to the table t.
func (s *schema) sink(fields string) *sink {
	s.t.Helper()
	return s.open(rand.Text(), s.document("out", "t", fields)).recovered()
}

// outbox encodes records that are written as "value", "key => value" or "key => " for a tombstone.
// Each may start with "source.invocation egress| ".
func outbox(records ...string) [][]byte {
	var encoded []byte
	for _, text := range records {
		r := router.EgressRecord{Topic: []byte("out"), Value: []byte(text)}
		if head, rest, found := strings.Cut(text, "| "); found {
			fmt.Sscanf(head, "%d.%d %s", &r.Source, &r.Invocation, &r.Topic)
			text, r.Value = rest, []byte(rest)
		}
		if key, value, keyed := strings.Cut(text, " => "); keyed {
			r.Key, r.Value = []byte(key), append([]byte(nil), value...)
		}
		encoded = router.AppendEgress(encoded, &r)
	}
	return [][]byte{encoded}
}

// start publishes in the background.
func (k *sink) start(records ...string) <-chan error {
	done := make(chan error, 1)
	k.number++
	go func() { done <- k.lane.Publish(k.t.Context(), k.number, outbox(records...)) }()
	return done
}

func (k *sink) delay() string { return k.egress.(router.Delayer).Delay() }

// publish fails the test if the egress has to retry.
func (k *sink) publish(records ...string) {
	k.t.Helper()
	for done := k.start(records...); k.delay() == ""; {
		select {
		case err := <-done:
			must(k.t, err)
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
	k.t.Fatal(k.delay())
}

func (k *sink) wantRefusals(causes ...string) {
	k.t.Helper()
	if !slices.EqualFunc(k.refusals, causes, func(r router.Refusal, cause string) bool { return strings.Contains(r.Cause, cause) }) {
		k.t.Errorf("got %d refusals %.300q, want %.300s", len(k.refusals), k.refusals[:min(len(k.refusals), 8)], fmt.Sprintf("%q", causes))
	}
	k.refusals = nil
}

func eachRoute(t *testing.T, test func(t *testing.T, url string)) {
	t.Run("Direct", func(t *testing.T) { test(t, server.URL()) })
	t.Run("PgBouncer", func(t *testing.T) { test(t, bouncer.URL()) })
}

func TestConformance(t *testing.T) {
	eachRoute(t, func(t *testing.T, url string) {
		var s *schema
		routertest.TestSink(t, routertest.Sink{
			Create: func(t *testing.T) string {
				s = newSchema(t, "CREATE TABLE t (id serial, k text, n int)")
				s.url = url
				return s.name
			},
			Open:   func(id string) (router.Egress, error) { return s.open("", s.document(id, "t", "")).egress, nil },
			Encode: func(key, number []byte) []byte { return fmt.Appendf(nil, `{"k":%q,"n":%s}`, key, number) },
			Read: func(testing.TB, string) (records []routertest.Record) {
				for _, row := range s.query("SELECT k, n FROM t ORDER BY id") {
					key, number, _ := strings.Cut(row, "|")
					records = append(records, routertest.Record{Key: []byte(key), Value: []byte(number)})
				}
				return records
			},
		})
	})
}
