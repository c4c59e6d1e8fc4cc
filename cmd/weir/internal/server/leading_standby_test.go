package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/weir-run/weir/cmd/weir/internal/modulecache"
	"github.com/weir-run/weir/cmd/weir/internal/server/exporter"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// electorFunc elects a candidate when it returns.
type electorFunc func() (lost <-chan struct{}, err error)

func (f electorFunc) Campaign(context.Context) (<-chan struct{}, func(), error) {
	lost, err := f()
	return lost, func() {}, err
}

func openCache(t *testing.T) *modulecache.Cache {
	cache, err := modulecache.Open(modulecache.Config{ModuleDir: t.TempDir(), CodeDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cache.Close() })
	return cache
}

func TestJobManagerReplacedByKafkaBecomesAStandbyAndLeadsAgain(t *testing.T) {
	const terms = 3
	addresses, err := loopback.Free(1)
	if err != nil {
		t.Fatal(err)
	}
	rpc, err := net.Listen("tcp", addresses[0])
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reader := sdkmetric.NewManualReader()
	var lost chan struct{}
	l := &leading{
		Resources: Resources{
			Config:    config.Config{Member: config.Membership{ID: "test", Role: config.RoleJobManager, HA: config.HAKafka}},
			Telemetry: &exporter.Exporter{Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")},
			Secrets:   func(string) (string, error) { return "a token that is long enough", nil },
			Log:       slog.New(slog.DiscardHandler),
		},
		member:  &member{storage: &checkpoint.MemoryStorage{}, cache: openCache(t), rpc: rpc, address: addresses[0]},
		standby: http.NotFoundHandler(),
		serve: func(jobs *jobmanager.Manager) (*deploy.API, error) {
			close(lost)
			return deploy.New(deploy.Config{}, jobs)
		},
	}
	campaigns := 0
	l.elector = electorFunc(func() (<-chan struct{}, error) {
		response := httptest.NewRecorder()
		if l.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v1/jobs", nil)); response.Code != http.StatusNotFound {
			t.Errorf("a standby serves the leader's API: status %d", response.Code)
		}
		var metrics metricdata.ResourceMetrics
		if err := reader.Collect(ctx, &metrics); err != nil || len(metrics.ScopeMetrics) > 0 {
			t.Errorf("a standby reports the leader's metrics: %v, %v", metrics.ScopeMetrics, err)
		}
		if campaigns++; campaigns > terms {
			cancel()
		}
		lost = make(chan struct{})
		return lost, ctx.Err()
	})
	if err := l.run(ctx); err != nil {
		t.Fatal(err)
	}
	if n, err := jobmanager.LatestLeadership(t.Context(), l.member.storage); n != terms || err != nil {
		t.Errorf("%d leaderships, want %d: %v", n, terms, err)
	}
}

func TestAJobManagerWarnsIfStandbysCannotReachIt(t *testing.T) {
	for listen, want := range map[string]bool{"127.0.0.1:8088": true, "[::]:8088": false} {
		var log strings.Builder
		l := &leading{elector: electorFunc(nil), control: listen, member: &member{address: "host-1:6123"}}
		l.Log = slog.New(slog.NewTextHandler(&log, nil))
		l.warnIfUnreachable()
		if strings.Contains(log.String(), "set --listen") != want {
			t.Errorf("--listen %s logged %q", listen, &log)
		}
	}
}
