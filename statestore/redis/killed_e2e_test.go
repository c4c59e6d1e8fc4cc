//go:build e2e

package redis_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	client "github.com/redis/go-redis/v9"

	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/redis"
	"github.com/weir-run/weir/statestore/statestoretest"
)

const endless = "while true do end "

// stalling makes a pipeline's scripts hang at the start, so that they can be killed.
type stalling struct{}

func (stalling) DialHook(next client.DialHook) client.DialHook          { return next }
func (stalling) ProcessHook(next client.ProcessHook) client.ProcessHook { return next }
func (stalling) ProcessPipelineHook(next client.ProcessPipelineHook) client.ProcessPipelineHook {
	return func(ctx context.Context, commands []client.Cmder) error {
		for _, command := range commands {
			if command.Name() == "eval" {
				command.Args()[1] = fmt.Sprint(endless, command.Args()[1])
			}
		}
		return next(ctx, commands)
	}
}

// aboutToWrite returns a backend that has loaded ann=1, and committed ann=2 but not yet written it.
func aboutToWrite(t *testing.T) (*redisserver.Server, *redis.Store, *redis.Backend) {
	t.Helper()
	server := startReal(t, "--lua-time-limit", "10")
	s := newStore(t, server.Address, 1)
	b, err := s.Open(t.Context(), redis.Task{Job: "job", Attempt: 1, To: statestoretest.Groups})
	if err != nil {
		t.Fatal(err)
	}
	before := statestoretest.Entry(1, "ann", "1")
	block := statestore.NewBlockWriter(before.Group, nil)
	block.Add(&before)
	if err := b.Load(before.Group, block.Bytes()); err != nil {
		t.Fatal(err)
	}
	commit(t, running{Backend: b}, 2, statestoretest.Entry(1, "ann", "2"))
	return server, s, b
}

func awaitBusy(t *testing.T, server *redisserver.Server) {
	t.Helper()
	if err := server.Await(t.Context(), "a script that does not end", "BUSY", "PING"); err != nil {
		t.Fatal(err)
	}
}

// goesOn checks that the failed write changed nothing, and that the next attempt makes it.
func goesOn(t *testing.T, server *redisserver.Server) {
	t.Helper()
	ann := statestoretest.Entry(1, "ann", "2")
	holds := func(value, mark string) {
		t.Helper()
		for field, want := range map[string]string{"1:ann": value, "mark": mark} {
			if got, err := server.Command("HGET", keyOf("job", ann), field); err != nil || got != want {
				t.Errorf("%s is %q, error %v; want %q", field, got, err, want)
			}
		}
	}
	holds("1", "1/1/0")
	next := open(t, newStore(t, server.Address, 1), "job", 2)
	commit(t, next, 3, ann)
	next.stop()
	holds("2", "2/1/3")
}

func TestAScriptThatIsKilledEndsTheAttemptAndHasChangedNothing(t *testing.T) {
	server, s, b := aboutToWrite(t)
	s.Watch(stalling{})
	ended := make(chan error, 1)
	go func() { ended <- b.Run(t.Context()) }()
	awaitBusy(t, server)
	order(t, server, "SCRIPT", "KILL")
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "another client killed a Weir script") {
		t.Errorf("error %v", err)
	}
	goesOn(t, server)
}

func TestAScriptOfAnotherClientThatDoesNotEndIsNamed(t *testing.T) {
	const want = "another client's script is blocking the server: redis-cli SCRIPT KILL"
	server, s, b := aboutToWrite(t)
	ended := make(chan error, 1)
	go func() {
		_, err := server.Command("EVAL", endless, "0")
		ended <- err
	}()
	awaitBusy(t, server)
	for what, err := range map[string]error{"a write": b.Run(t.Context()), "a deployment": s.Check(t.Context())} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v", what, err)
		}
	}
	order(t, server, "SCRIPT", "KILL")
	if err := <-ended; err != nil {
		t.Error(err)
	}
	goesOn(t, server)
}
