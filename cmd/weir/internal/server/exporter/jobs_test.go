package exporter

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/metric"
	collector "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	otlp "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/shared/telemetry"
)

func TestHistogramsOfAJobEndWithTheirLastUser(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", "delta")
	pushed := make(chan *collector.ExportMetricsServiceRequest, 4)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		request := &collector.ExportMetricsServiceRequest{}
		body, _ := io.ReadAll(r.Body)
		if err := proto.Unmarshal(body, request); err != nil {
			t.Error(err)
		}
		pushed <- request
	}))
	defer server.Close()
	out, err := Open(t.Context(), &config.Config{Metrics: true, OTLP: server.URL}, "test", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()

	declared := []telemetry.Metric{{Name: "weir.job.latency", Kind: telemetry.Histogram, Unit: "s", Bounds: []float64{1}}}
	scoped, _ := telemetry.Scoped(out.Meter)
	record := func(job string) (release func()) {
		meter, release := telemetry.ForJob(scoped, job)
		telemetry.NewSet(meter, declared).Histogram("weir.job.latency").Record(t.Context(), 2, metric.WithAttributes(telemetry.Job.String(job)))
		return release
	}
	first, second := record("a"), record("a")
	record("b")
	record("deleted")()
	first()

	scrape := func() (counts []string) {
		response := httptest.NewRecorder()
		out.MetricsHandler.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		for line := range strings.Lines(response.Body.String()) {
			if rest, ok := strings.CutPrefix(line, `weir_job_latency_seconds_count{job_name="`); ok {
				job, _, _ := strings.Cut(rest, `"`)
				counts = append(counts, job+strings.TrimSuffix(rest[strings.LastIndex(rest, " "):], "\n"))
			}
		}
		return counts
	}
	if got := scrape(); !slices.Equal(got, []string{"a 2", "b 1"}) {
		t.Errorf("Prometheus has the counts %q", got)
	}

	out.Flush()
	var found []*otlp.Histogram
	for _, scope := range (<-pushed).ResourceMetrics[0].ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name == "weir.job.latency" && scope.Scope.Name == scopeName {
				found = append(found, m.GetHistogram())
			}
		}
	}
	if len(found) != 1 || len(found[0].DataPoints) != 2 || found[0].AggregationTemporality != otlp.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA {
		t.Errorf("OTLP has %v; want one delta histogram with 2 points", found)
	}

	second()
	if got := scrape(); !slices.Equal(got, []string{"b 1"}) {
		t.Errorf("after the last release, Prometheus has the counts %q", got)
	}
}
