package exporter

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel/attribute"
	reference "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"

	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/shared/telemetry"
)

// gatherers returns Weir's gatherer and OpenTelemetry's for the same metrics of some jobs.
func gatherers(t testing.TB, jobs int, omitted ...string) (own, theirs prometheus.Gatherer) {
	registry, reader := prometheus.NewRegistry(), sdkmetric.NewManualReader()
	exporter, err := reference.New(reference.WithRegisterer(registry), reference.WithoutScopeInfo(), reference.WithResourceAsConstantLabels(processLabels))
	if err != nil {
		t.Fatal(err)
	}
	// Weir joins the values of one label in their own order, and the exporter in the order of their keys.
	about := resource.NewSchemaless(attribute.String(config.KeyRole, "server"), attribute.Int("a.b", 1), attribute.String("a_b", "2\n\""))
	meter := sdkmetric.NewMeterProvider(append(providerOptions(omitted), sdkmetric.WithResource(about), sdkmetric.WithReader(reader), sdkmetric.WithReader(exporter))...).Meter("test")
	for _, unit := range []string{"", "s", "By", "{unit}"} {
		name := fmt.Sprint("weir.numRecords", len(unit))
		set := telemetry.NewSet(meter, []telemetry.Metric{
			{Name: name + ".in", Kind: telemetry.Counter, Unit: unit, Help: "A count."}, {Name: name + ".time", Kind: telemetry.Counter, Unit: unit},
			{Name: name + ".size", Kind: telemetry.Gauge, Unit: unit}, {Name: name + ".latency", Kind: telemetry.Histogram, Unit: unit, Bounds: []float64{.5, 1, 4}},
		})
		of := func(job int) metric.MeasurementOption {
			return metric.WithAttributes(telemetry.Job.String(fmt.Sprint("job", job)), telemetry.Task.Int(job%3), cpuModeKey.String("user"))
		}
		count, sum, gauge, histogram := set.Count(name+".in"), set.Sum(name+".time"), set.Gauge(name+".size"), set.Histogram(name+".latency")
		for n := range 3 * jobs {
			histogram.Record(t.Context(), float64(n%7), of(n%jobs))
		}
		set.Observe(func(o metric.Observer) {
			for job := range jobs {
				o.ObserveInt64(count, int64(job), of(job))
				o.ObserveFloat64(sum, float64(job)/3, of(job))
				o.ObserveFloat64(gauge, -float64(job), of(job))
			}
		})
	}
	return gatherer{reader}, registry
}

func scrapeText(t testing.TB, g prometheus.Gatherer) string {
	response := httptest.NewRecorder()
	promhttp.HandlerFor(g, promhttp.HandlerOpts{}).ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	return response.Body.String()
}

func TestScrapeEqualsThatOfOpenTelemetrysExporter(t *testing.T) {
	own, theirs := gatherers(t, 12, "weir.numRecords0.in", "weir.numRecords0.latency")
	for range 2 {
		got, want := scrapeText(t, own), scrapeText(t, theirs)
		if got != want || !strings.Contains(got, "weir_numRecords1_latency_seconds_bucket{") {
			t.Fatalf("got\n%s\nwant\n%s", got, want)
		}
		if strings.Contains(got, "numRecords0_in") || strings.Contains(got, "numRecords0_latency") {
			t.Fatalf("an omitted metric is exported:\n%s", got)
		}
	}
}

func BenchmarkScrape(b *testing.B) {
	own, theirs := gatherers(b, 3000)
	for name, g := range map[string]prometheus.Gatherer{"weir": own, "opentelemetry": theirs} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				scrapeText(b, g)
			}
		})
	}
}
