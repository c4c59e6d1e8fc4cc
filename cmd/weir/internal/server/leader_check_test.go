package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/cmd/weir/internal/server/exporter"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/testenv/loopback"
	roles "github.com/weir-run/weir/runtime"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// ledBy returns a storage with a leadership record for each address.
func ledBy(t *testing.T, addresses ...string) checkpoint.Storage {
	storage := &checkpoint.MemoryStorage{}
	for _, address := range addresses {
		if _, err := jobmanager.Lead(t.Context(), storage, jobmanager.Leadership{RPC: address}); err != nil {
			t.Fatal(err)
		}
	}
	return storage
}

func TestTaskManagerAcceptsOnlyTheLeaderInItsStorage(t *testing.T) {
	peer := roles.Peer{Role: "jobmanager", Name: "jobmanager-2", Address: "a:1", Incarnation: 1}
	for _, records := range [][]string{nil, {"a:1"}, {"a:1", "b:1"}, {"a:1", "a:1", "a:1"}} {
		if err := (&leaderCheck{storage: ledBy(t, records...)}).verify(t.Context(), peer); !errors.Is(err, checkpoint.ErrNotShared) {
			t.Errorf("records %q: %v", records, err)
		}
	}
	check := &leaderCheck{storage: ledBy(t, "b:1", "a:1")}
	if err := errors.Join(check.verify(t.Context(), peer), check.verify(t.Context(), peer), check.recheck(t.Context())); err != nil {
		t.Fatal(err)
	}
	peer.Incarnation++
	if err := check.verify(t.Context(), peer); !errors.As(err, &roles.Objection{}) {
		t.Errorf("a restarted leader without a new record: %v", err)
	}
	check.storage = ledBy(t)
	if err := check.recheck(t.Context()); !errors.Is(err, checkpoint.ErrNotShared) {
		t.Errorf("after unmounting: %v", err)
	}
}

func TestLeaderEndsWhenItsStorageIsUnmounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r := &leadershipMonitor{storage: ledBy(t), number: 1, over: make(chan struct{})}
		if err := r.Run(ctx); err == nil || !strings.Contains(err.Error(), "unmounted") {
			t.Errorf("got %v", err)
		}
	})
}

func TestLeaderWithAnotherStorageResigns(t *testing.T) {
	const token = "a token that is long enough"
	log := slog.New(slog.DiscardHandler)
	for name, test := range map[string]struct {
		token                        roles.Token
		followed, supported, resigns bool
	}{
		"for a TaskManager of the previous leader": {token: token, followed: true, resigns: true},
		"not for a new TaskManager":                {token: token},
		"not without the join token":               {token: token + "?", followed: true},
		"not if another TaskManager has joined":    {token: token, followed: true, supported: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			rpc := loopback.Listen()
			l := &leading{
				Resources: Resources{
					Config: config.Config{Member: config.Membership{ID: "test", Role: config.RoleJobManager}}, Log: log,
					Telemetry: &exporter.Exporter{}, Secrets: func(string) (string, error) { return token, nil },
				},
				member: &member{cache: openCache(t), storage: ledBy(t), rpc: rpc, address: "b:1"},
				serve:  func(jobs *jobmanager.Manager) (*deploy.API, error) { return deploy.New(deploy.Config{}, jobs) },
			}
			start := func(check *leaderCheck) *roles.Host {
				host, err := roles.Remote(roles.HostConfig{
					Cluster: "test", Role: config.RoleTaskManager, Name: check.name, Token: test.token, Log: log, Verify: check.verify,
					Listener: loopback.Listen(), Seeds: []string{"b:1"}, Dial: func(context.Context, string) (net.Conn, error) { return rpc.Dial() },
				})
				if err != nil {
					t.Fatal(err)
				}
				go func() { _ = host.Run(ctx) }()
				return host
			}
			check := &leaderCheck{storage: ledBy(t, "a:1"), name: "tm1"}
			if test.followed {
				check.accepted.Store(&acceptedLeader{Leadership: jobmanager.Leadership{Number: 1}})
			}
			if test.supported {
				start(&leaderCheck{storage: l.member.storage, name: "tm2"})
			}
			host := start(check)
			if err := l.lead(ctx, make(chan struct{}), 0); (err != nil) != test.resigns || host.Met(config.RoleJobManager) {
				t.Errorf("%s: error %v, connected %v", name, err, host.Met(config.RoleJobManager))
			}
			cancel()
			time.Sleep(time.Minute) // until the connections have closed
		})
	}
}
