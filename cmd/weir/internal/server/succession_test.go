package server

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/cmd/weir/internal/server/exporter"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// standbyOfFrozenLeader returns a standby that calls leads when it takes over, and the number of the
// leadership that it replaces. A frozen process keeps its file lock, so the election never chooses the standby.
func standbyOfFrozenLeader(t *testing.T, leads func()) (*leading, uint64) {
	log, storage := slog.New(slog.DiscardHandler), &checkpoint.MemoryStorage{}
	elector := election.File{Path: filepath.Join(t.TempDir(), "lock"), Log: log}
	_, resign, err := elector.Campaign(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(resign)
	frozen, err := jobmanager.Lead(t.Context(), storage, jobmanager.Leadership{})
	if err != nil {
		t.Fatal(err)
	}
	err = storage.Create(t.Context(), "health/complaint", func(w io.Writer) error {
		return json.NewEncoder(w).Encode(map[string]any{"id": "a", "leader": frozen.Number, "cause": "no response"})
	})
	if err != nil {
		t.Fatal(err)
	}
	rpc, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return &leading{
		Resources: Resources{
			Config: config.Config{Member: config.Membership{ID: "test", Role: config.RoleJobManager}}, Telemetry: &exporter.Exporter{}, Log: log,
			Secrets: func(string) (string, error) { return "a token that is long enough", nil },
		},
		member:  &member{cache: openCache(t), storage: storage, rpc: rpc, address: rpc.Addr().String()},
		elector: elector, standby: http.NotFoundHandler(),
		serve: func(jobs *jobmanager.Manager) (*deploy.API, error) {
			leads()
			return deploy.New(deploy.Config{}, jobs)
		},
	}, frozen.Number
}

func TestAStandbyReplacesAFrozenLeaderThatHoldsTheElection(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	l, frozen := standbyOfFrozenLeader(t, stop)
	if err := l.run(ctx); err != nil {
		t.Fatal(err)
	}
	storage := l.member.storage
	thawed := &leadershipMonitor{storage: storage, number: frozen, over: make(chan struct{}), log: l.Log}
	if over, err := thawed.superseded(t.Context()); !over || err != nil || thawed.cause != errReplaced {
		t.Errorf("the former leader finds %v, %v, and ends with %v", over, err, thawed.cause)
	}
	if _, err := jobmanager.Lead(t.Context(), storage, jobmanager.Leadership{Replaces: frozen}); err != jobmanager.ErrLeaderChanged {
		t.Errorf("a second standby takes over for the same complaint: %v", err)
	}
}

// With any other cause, it would join the election at once, and could win it with its fault.
func TestALeaderThatTookOverKnowsWhenItIsReplacedInTurn(t *testing.T) {
	var l *leading
	var frozen uint64
	l, frozen = standbyOfFrozenLeader(t, func() {
		if _, err := jobmanager.Lead(t.Context(), l.member.storage, jobmanager.Leadership{Replaces: frozen + 1}); err != nil {
			t.Error(err)
		}
	})
	if err := l.term(t.Context(), 0); !errors.Is(err, errReplaced) {
		t.Errorf("its term ends with %v", err)
	}
}

func TestTheDiskCheckFailsIfAFileCannotBeWritten(t *testing.T) {
	w := &Resources{Config: config.Config{Data: t.TempDir()}}
	if _, err := w.checkDisk(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(w.Config.Data, ".weir-check"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := w.checkDisk(t.Context()); err == nil || !strings.Contains(err.Error(), w.Config.Data) {
		t.Errorf("got %v", err)
	}
}
