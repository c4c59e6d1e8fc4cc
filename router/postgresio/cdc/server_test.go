//go:build postgres

package cdc_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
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
	"github.com/weir-run/weir/router/postgresio/cdc"
)

// hangLimit only ends a test that hangs.
const hangLimit = 40 * time.Second

var (
	server *postgresserver.Server
	env    = connector.Env{Log: slog.New(slog.DiscardHandler), Secret: func(string) (string, error) { return "s3cret", nil }}
	// The ingress must override the last 4 settings.
	serverSettings = []string{"wal_level=logical", "fsync=off", "max_replication_slots=60", "max_wal_senders=60", "wal_writer_delay=10ms",
		"timezone=Asia/Tokyo", "datestyle=German", "bytea_output=escape", "extra_float_digits=-5"}
)

func TestMain(m *testing.M) {
	adapters.RegisterConnectors()
	cdc.ShortenIntervals()
	var err error
	if server, err = postgresserver.Start(context.Background(), serverSettings...); err != nil {
		log.Panic(err)
	}
	defer server.Stop()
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

// await polls another process.
func await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(hangLimit); !done(); time.Sleep(30 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

// schema is a test's own schema, and the role that owns it. Both are written as MINE. The role has
// only the privileges that the manual lists.
type schema struct {
	t      *testing.T
	server *postgresserver.Server
	name   string
	hosts  string // of the url, if it has more than the server
}

func newSchema(t *testing.T, ddl string) *schema { return newSchemaOn(t, server, ddl) }

func newSchemaOn(t *testing.T, on *postgresserver.Server, ddl string) *schema {
	s := &schema{t: t, server: on, name: "s" + strings.ToLower(rand.Text()[:10])}
	s.query(`SELECT pg_advisory_xact_lock(1); CREATE ROLE MINE LOGIN REPLICATION PASSWORD 's3cret'; CREATE SCHEMA AUTHORIZATION MINE;
		GRANT CREATE ON DATABASE postgres TO MINE; SET ROLE MINE;` + ddl)
	return s
}

func (s *schema) expand(text string) string { return strings.ReplaceAll(text, "MINE", s.name) }

func (s *schema) query(sql string) []string {
	s.t.Helper()
	rows, err := s.server.Query(s.t.Context(), s.expand("SET search_path = MINE;"+sql))
	must(s.t, err)
	return rows
}

func (s *schema) awaitTrue(sql string) {
	s.t.Helper()
	await(s.t, sql, func() bool { return slices.Equal(s.query(sql), []string{"t"}) })
}

const mySlots = " FROM pg_replication_slots WHERE slot_name LIKE 'weir_MINE%' AND NOT temporary"

// job has no ingress if fields is empty.
func (s *schema) job(settings, fields string) *functions.Job {
	s.t.Helper()
	if !strings.HasPrefix(settings, "name:") {
		settings = "name: MINE, " + settings
	}
	text := "kind: weir.v1/job\nspec: {" + settings + "}\n---\nkind: weir.v1/module\nspec: {file: shop.wasm}\n"
	if fields != "" {
		text += fmt.Sprintf("---\nkind: weir.v1/postgres-ingress\nspec: {id: in, url: 'postgres://MINE@%s/postgres', "+
			"password: '${env:WEIR_SECRET_PG}', targets: [shop/row], %s}", cmp.Or(s.hosts, s.server.Address), fields)
	}
	job, err := functions.ParseJob([]byte(s.expand(text)), "module.yaml", nil)
	must(s.t, err)
	return job
}

type change struct {
	Key, Op       string
	Before, After json.RawMessage
	Unchanged     []string
	Source        struct{ Table string }
}

func (c change) String() string {
	return strings.Join(append([]string{c.Op, c.Key, string(c.Before), string(c.After)}, c.Unchanged...), " ")
}

// reader takes the place of a task that commits after every poll.
type reader struct {
	*schema
	router.Ingress
	fields    string
	positions []router.Position
	ended     chan error
	stop      func()
	log       strings.Builder // read it only after stop
}

func (s *schema) read(fields string) *reader {
	r := &reader{schema: s, fields: fields, stop: func() {}}
	s.t.Cleanup(func() { r.stop() })
	r.restart()
	return r
}

func (r *reader) restart() {
	r.stop()
	in, err := env.OpenIngress(&router.IngressRequest{
		Job: r.name, JobUID: "uid", Spec: &r.job("", r.fields).Ingresses[0], Tasks: 1, Positions: r.positions, Log: slog.New(slog.NewTextHandler(&r.log, nil)),
	})
	must(r.t, err)
	ctx, cancel := context.WithCancel(r.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- in.Run(ctx); close(ended) }()
	r.Ingress, r.ended, r.stop = in, ended, func() { cancel(); <-ended }
}

// fetch waits for one fetch. A rejected record has the op "rejected".
func (r *reader) fetch(limit int) (changes []change, _ error) {
	fetch := r.Poll(limit)
	for ; fetch == nil; fetch = r.Poll(limit) {
		select {
		case <-r.Ready():
		case err := <-r.ended:
			return nil, fmt.Errorf("the ingress ended: %w", err)
		case <-time.After(hangLimit):
			return nil, errors.New("no fetch: " + r.Ingress.(router.Delayer).Delay())
		}
	}
	for _, record := range fetch.Records {
		c := change{Key: string(record.Key)}
		must(r.t, json.Unmarshal(record.Value, &c))
		changes = append(changes, c)
	}
	for _, record := range fetch.Rejected {
		changes = append(changes, change{Key: string(record.Key), Op: "rejected"})
	}
	r.positions = []router.Position{fetch.Next}
	r.Committed(r.positions)
	return changes, nil
}

func (r *reader) take(n int) (all []change) {
	r.t.Helper()
	for len(all) < n {
		changes, err := r.fetch(n - len(all))
		must(r.t, err)
		all = append(all, changes...)
	}
	return all
}

func (r *reader) want(changes ...string) {
	r.t.Helper()
	for _, want := range changes {
		if got := strings.TrimSpace(r.take(1)[0].String()); got != want {
			r.t.Fatalf("\n got %.900s\nwant %.900s", got, want)
		}
	}
}

// failure waits for an error, before which no record may arrive.
func (r *reader) failure() error {
	r.t.Helper()
	for {
		changes, err := r.fetch(1)
		if err != nil {
			return err
		}
		if len(changes) > 0 {
			r.t.Fatalf("got %v, want a failure", changes)
		}
	}
}
