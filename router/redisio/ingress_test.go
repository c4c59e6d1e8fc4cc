//go:build e2e

package redisio

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/routertest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type server struct{ *redisserver.Server }

func startServer(t *testing.T) server {
	s := must(redisserver.Start(t.Context(), t.TempDir()))
	t.Cleanup(func() { must(0, s.Stop()) })
	return server{s}
}

func (s server) create(_ *testing.T, streams int) functions.Ingress {
	in := functions.Ingress{ID: "in", Redis: &functions.RedisSource{Address: s.Address, ValueField: "v"}, Invalid: functions.Invalid{MaxBytes: 100}}
	for range streams {
		in.Topics = append(in.Topics, functions.IngressTopic{Topic: rand.Text()})
	}
	return in
}

func open(s routertest.IngressSetup) (router.Ingress, error) {
	return OpenIngress(Config{
		Ingress: s.Ingress, Task: s.Task, Tasks: s.Tasks, Positions: s.Positions, Started: s.Started,
		Secrets: func(text string) (string, error) { return text, nil }, Log: slog.New(slog.DiscardHandler),
	})
}

func TestStreamsConformance(t *testing.T) {
	s := startServer(t)
	client := redis.NewClient(&redis.Options{Addr: s.Address})
	defer client.Close()
	routertest.TestSource(t, routertest.Source{
		Open: open, Create: s.create,
		Append: func(t *testing.T, in *functions.Ingress, records []routertest.Record) {
			pipeline := client.Pipeline()
			for _, r := range records {
				pipeline.Do(t.Context(), "XADD", in.Topics[r.Partition].Topic, "*", "v", r.Value)
			}
			must(pipeline.Exec(t.Context()))
		},
		Delete: func(*testing.T, *functions.Ingress) { must(s.Command("FLUSHALL")) },
	})
}

// run starts an ingress. next returns its next fetch, or the error that ends it.
func run(t *testing.T, spec functions.Ingress, from ...router.Position) (next func() (router.Fetch, error)) {
	in, ended := must(open(routertest.IngressSetup{Ingress: spec, Tasks: 1, Positions: from})), make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	go func() { ended <- errors.Join(in.Run(ctx), ctx.Err()) }()
	return func() (router.Fetch, error) {
		for {
			if fetch := in.Poll(1); fetch != nil {
				return *fetch, nil
			}
			select {
			case <-in.Ready():
			case err := <-ended:
				return router.Fetch{}, err
			}
		}
	}
}

func TestStreamsSurviveARestartAndNoticeATrim(t *testing.T) {
	s := startServer(t)
	spec := s.create(t, 1)
	spec.Start.Type = "latest"
	stream := spec.Topics[0].Topic
	must(s.Command("XADD", stream, "1-0", "v", "old"))
	next := run(t, spec)
	start := must(next()).Next
	must(0, errors.Join(s.Kill(), s.Restart(t.Context())))
	must(s.Command("XADD", stream, "2-0", "v", "new"))
	read := must(next())
	if len(read.Records) != 1 || string(read.Records[0].Value) != "new" {
		t.Fatalf("after a restart of Redis: %+v", read)
	}
	must(s.Command("XADD", stream, "MAXLEN", "1", "3-0", "other", "x"))
	if fetch := must(run(t, spec, read.Next)()); len(fetch.Rejected) != 1 {
		t.Errorf("an entry without valueField, after read entries were trimmed: %+v", fetch)
	}
	if _, err := run(t, spec, start)(); !errors.Is(err, router.ErrTruncated) {
		t.Errorf("after an unread entry was trimmed: %v", err)
	}
}

func TestStreamsAccountForRemovedEntries(t *testing.T) {
	s := startServer(t)
	for commands, want := range map[string]string{
		"XDEL 6-0; XTRIM MAXLEN 2":        "57, 3 missing",
		"XDEL 4-0":                        "3567, 1 missing",
		"XDEL 7-0":                        "3456, 1 missing",
		"XDEL 1-0; XTRIM MAXLEN 5":        "34567, 0 missing",
		"DEL; XADD 8-0 v 8; XADD 9-0 v 9": "deleted: true, 0 missing",
	} {
		spec := s.create(t, 1)
		stream := spec.Topics[0].Topic
		for id := range strings.SplitSeq("1234567", "") {
			must(s.Command("XADD", stream, id+"-0", "v", id))
		}
		next := run(t, spec)
		must(next())
		at := must(next()).Next
		for command := range strings.SplitSeq(commands, ";") {
			must(s.Command(slices.Insert(strings.Fields(command), 1, stream)...))
		}
		got, missing := "", 0
		for !strings.HasPrefix(string(at.State), "7-0 7-0") { // restart after each fetch
			fetch, err := run(t, spec, at)()
			if err != nil {
				got += fmt.Sprint("deleted: ", errors.Is(err, router.ErrTopicGone))
				break
			}
			for _, r := range fetch.Records {
				got += string(r.Value)
			}
			at, missing = fetch.Next, missing+fetch.Missing
		}
		if got = fmt.Sprintf("%s, %d missing", got, missing); got != want {
			t.Errorf("%s: got %s, want %s", commands, got, want)
		}
	}
}

func TestInitialDataEndsWhereTheStreamsDidAtTheStart(t *testing.T) {
	s := startServer(t)
	spec := s.create(t, 2) // the second does not exist
	add := func() { must(s.Command("XADD", spec.Topics[0].Topic, "*", "v", "x")) }
	positions := make([]router.Position, 2)
	load := func(want int, afterRecord func()) {
		t.Helper()
		in, read := must(open(routertest.IngressSetup{Ingress: spec, Tasks: 1, Positions: positions})), 0
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- in.Run(ctx) }()
		for !router.LoadOf(in).Done {
			if fetch := in.Poll(1); fetch != nil {
				read, positions[fetch.Topic] = read+len(fetch.Records), fetch.Next
				afterRecord()
				continue
			}
			select {
			case <-in.Ready():
			case err := <-ended:
				t.Fatalf("not loaded after %d entries: %v", read, err)
			}
		}
		if read < want {
			t.Errorf("loaded after %d entries, want %d", read, want)
		}
	}
	for range 5 {
		add()
	}
	load(5, func() {})
	load(0, func() {}) // it resumes at the end
	add()
	load(1, add) // it never catches up
}
