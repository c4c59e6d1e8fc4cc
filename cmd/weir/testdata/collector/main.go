// Command collector is the OTLP receiver of OpenTelemetry's collector, alone: it listens for HTTP on the address of its argument, and
// prints a line for each span and each sum that the receiver has accepted, before that answers. It ends with its standard input.
// Its go.mod pins it apart from the platform, with the same versions of what both have, so that these are compiled once.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/ptrace"
	"go.opentelemetry.io/collector/receiver"
	"go.opentelemetry.io/collector/receiver/otlpreceiver"
	nometrics "go.opentelemetry.io/otel/metric/noop"
	notraces "go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/zap"
)

func main() {
	ctx, factory := context.Background(), otlpreceiver.NewFactory()
	config := factory.CreateDefaultConfig()
	if err := confmap.NewFromStringMap(map[string]any{"protocols::http::endpoint": os.Args[1]}).Unmarshal(config); err != nil {
		log.Fatal(err)
	}
	settings := receiver.Settings{ID: component.NewID(factory.Type()), TelemetrySettings: component.TelemetrySettings{
		Logger: zap.NewNop(), TracerProvider: notraces.NewTracerProvider(), MeterProvider: nometrics.NewMeterProvider(),
	}}
	must(factory.CreateMetrics(ctx, settings, config, must(consumer.NewMetrics(printMetrics))))
	both := must(factory.CreateTraces(ctx, settings, config, must(consumer.NewTraces(printTraces)))) // one config is one receiver
	if err := both.Start(ctx, alone{}); err != nil {
		log.Fatal(err)
	}
	fmt.Println("listening")
	must(io.Copy(io.Discard, os.Stdin))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// alone is a collector without extensions.
type alone struct{}

func (alone) GetExtensions() map[component.ID]component.Component { return nil }

func printMetrics(_ context.Context, metrics pmetric.Metrics) error {
	for _, resource := range metrics.ResourceMetrics().All() {
		service, _ := resource.Resource().Attributes().Get("service.name")
		for _, scope := range resource.ScopeMetrics().All() {
			for _, m := range scope.Metrics().All() {
				if m.Type() != pmetric.MetricTypeSum {
					continue
				}
				for _, point := range m.Sum().DataPoints().All() {
					fmt.Printf("sum %s of %s is %d\n", m.Name(), service.AsString(), point.IntValue())
				}
			}
		}
	}
	return nil
}

func printTraces(_ context.Context, traces ptrace.Traces) error {
	for _, resource := range traces.ResourceSpans().All() {
		for _, scope := range resource.ScopeSpans().All() {
			for _, span := range scope.Spans().All() {
				fmt.Printf("span %s in %s\n", span.Name(), span.TraceID())
			}
		}
	}
	return nil
}
