// Package exporter sends a process's telemetry to Prometheus and OTLP collectors. It is
// the only package that uses the OpenTelemetry SDK.
package exporter

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploghttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/weir-run/weir/cmd/weir/internal/server/exporter/promnames"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/shared/telemetry"
)

// scopeName is what OpenTelemetry calls the library that measures.
const scopeName = "github.com/weir-run/weir"

// flushLimit bounds how long a process that ends waits for a collector to take what is left: less than orchestrators wait
// beyond the drain of jobs.
const flushLimit = 3 * time.Second

// Exporter owns the meter and tracer of a process. The zero value exports nothing.
type Exporter struct {
	Meter          metric.Meter       // nil if metrics are off
	Tracing        *telemetry.Tracing // nil if neither traces nor logs are exported
	MetricsHandler http.Handler       // serves /metrics; nil with --metrics=false
	spans          *spanQueue         // nil: no traces
	log            *slog.Logger
	otlp           config.Export
	flushes        []func(context.Context) error
	closers        []func(context.Context) error
}

// Open starts the configured exporters. They also follow the standard OTEL_* environment variables.
// They leave out the metrics that omitted names.
func Open(ctx context.Context, c *config.Config, version string, log *slog.Logger, omitted ...string) (_ *Exporter, err error) {
	out := &Exporter{log: log, otlp: c.Export()}
	for _, problem := range out.otlp.Problems {
		log.Warn("ignoring an OpenTelemetry variable", "reason", problem)
	}
	if !c.Metrics && out.otlp.Metrics+out.otlp.Traces+out.otlp.Logs == "" {
		return out, nil
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("telemetry: %w", err)
			out.Close()
		}
	}()
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn("cannot export telemetry", "err", err) }))
	about, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithHost(), resource.WithProcessPID(),
		resource.WithAttributes(attribute.String("service.name", "weir"), attribute.String("service.version", version)),
		// Prometheus derives the instance label from this. Without it, the series of all processes collide.
		resource.WithAttributes(attribute.String("service.instance.id", rand.Text())),
		resource.WithAttributes(c.Member.Attributes()...), resource.WithFromEnv())
	if errors.Is(err, resource.ErrPartialResource) {
		log.Warn("ignoring invalid resource attributes; check OTEL_RESOURCE_ATTRIBUTES", "err", err)
	} else if err != nil {
		return nil, err
	}
	if err := out.openMetrics(ctx, c, version, about, omitted); err != nil {
		return nil, err
	}
	if out.otlp.Traces+out.otlp.Logs != "" { // logs have the caller's trace IDs even without spans
		out.Tracing = &telemetry.Tracing{Tracer: noop.Tracer{}, Baggage: c.TraceBaggage, Skip: 1 - c.TraceSampledRatio}
	}
	return out, errors.Join(out.openTraces(ctx, about), out.openLogs(ctx, about))
}

func (out *Exporter) openMetrics(ctx context.Context, c *config.Config, version string, about *resource.Resource, omitted []string) error {
	options := append(providerOptions(omitted), sdkmetric.WithResource(about))
	meters := &jobMeters{scope: instrumentation.Scope{Name: scopeName, Version: version}, omitted: omitted, jobs: map[string]*jobMeter{}}
	if c.Metrics {
		reader := sdkmetric.NewManualReader(sdkmetric.WithProducer(meters.addOutput()))
		options = append(options, sdkmetric.WithReader(reader))
		var source prometheus.Gatherer = gatherer{reader}
		if c.ConventionalMetrics {
			source = promnames.Conventional(source)
		}
		out.MetricsHandler = promhttp.HandlerFor(source, promhttp.HandlerOpts{})
	}
	deltas := false
	if out.otlp.Metrics != "" {
		var exporter sdkmetric.Exporter
		exporter, err := otlpmetrichttp.New(ctx, otlpmetrichttp.WithEndpointURL(out.otlp.Metrics))
		if err != nil {
			return err
		}
		deltas = exporter.Temporality(sdkmetric.InstrumentKindObservableCounter) == metricdata.DeltaTemporality
		if deltas {
			exporter = deltaExporter{exporter, map[string]time.Time{}}
		}
		jobs := meters.addOutput(sdkmetric.WithTemporalitySelector(exporter.Temporality), sdkmetric.WithAggregationSelector(exporter.Aggregation))
		options = append(options, sdkmetric.WithReader(sdkmetric.NewPeriodicReader(exporter, sdkmetric.WithProducer(jobs))))
	}
	provider := sdkmetric.NewMeterProvider(options...)
	out.flushes, out.closers = append(out.flushes, provider.ForceFlush), append(out.closers, provider.Shutdown)
	meters.Meter = provider.Meter(scopeName, metric.WithInstrumentationVersion(version))
	if deltas {
		meters.Meter = &deltaMeter{Meter: meters.Meter}
	}
	out.Meter = meters
	observeProcess(out.Meter)
	return nil
}

// openTraces sends spans to the collector. Who makes them has decided what is sampled: see telemetry.Tracing.
func (out *Exporter) openTraces(ctx context.Context, about *resource.Resource) error {
	if out.otlp.Traces == "" {
		return nil
	}
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(out.otlp.Traces))
	if err != nil {
		return err
	}
	out.spans = newSpanQueue(exporter, out.log)
	provider := sdktrace.NewTracerProvider(sdktrace.WithResource(about), sdktrace.WithSampler(sdktrace.AlwaysSample()), sdktrace.WithSpanProcessor(out.spans))
	out.closers = append(out.closers, provider.Shutdown)
	out.Tracing.Tracer, out.Tracing.Ratio = provider.Tracer(scopeName), out.otlp.Ratio
	return nil
}

// openLogs sends the logs of functions to the collector. A full queue drops its oldest lines.
func (out *Exporter) openLogs(ctx context.Context, about *resource.Resource) error {
	if out.otlp.Logs == "" {
		return nil
	}
	exporter, err := otlploghttp.New(ctx, otlploghttp.WithEndpointURL(out.otlp.Logs))
	if err != nil {
		return err
	}
	provider := sdklog.NewLoggerProvider(sdklog.WithResource(about), sdklog.WithProcessor(sdklog.NewBatchProcessor(exporter)))
	out.closers = append(out.closers, provider.Shutdown)
	out.Tracing.Logs = provider.Logger(scopeName)
	return nil
}

// Run sends spans until ctx is done.
func (out *Exporter) Run(ctx context.Context) {
	if out.spans != nil {
		out.spans.run(ctx)
	}
}

// Flush exports metrics. Call it before tasks stop, because their counters disappear with them.
func (out *Exporter) Flush() { out.finish(out.flushes) }

// Close exports the remaining data and stops the exporters. Call it once.
func (out *Exporter) Close() { out.finish(out.closers) }

// finish warns of what a collector does not take: a process does not fail for that.
func (out *Exporter) finish(steps []func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), flushLimit)
	defer cancel()
	for _, step := range steps {
		if err := step(ctx); err != nil {
			out.log.Warn("cannot export telemetry", "err", err)
		}
	}
}
