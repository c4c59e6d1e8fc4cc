package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/hostenv"
)

func TestOpenTelemetryVariables(t *testing.T) {
	const base, both = "OTEL_EXPORTER_OTLP_ENDPOINT=http://a ", "http://a/v1/metrics|http://a/v1/traces|"
	for _, c := range [][2]string{ // variables, and metrics|traces|ratio|problems
		{"", "||0|0"},
		{base, both + "0|0"},
		{base + "OTEL_SDK_DISABLED=TRUE", "||0|0"},
		{base + "WEIR_OTLP=http://b/x OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://c", "http://b/x/v1/metrics|http://c/|0|0"},
		{base + "OTEL_METRICS_EXPORTER=none OTEL_TRACES_EXPORTER=console,otlp", "|http://a/v1/traces|0|0"},
		{base + "OTEL_TRACES_SAMPLER=always_off", "http://a/v1/metrics||0|0"},
		{base + "OTEL_TRACES_SAMPLER=always_on WEIR_TRACE_RATIO=0.1", both + "0.1|0"},
		{base + "OTEL_TRACES_SAMPLER=parentbased_traceidratio OTEL_TRACES_SAMPLER_ARG=0.25", both + "0.25|0"},
		{base + "OTEL_TRACES_SAMPLER=traceidratio OTEL_TRACES_SAMPLER_ARG=25", both + "0|1"},
		{base + "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "||0|2"},
		{"WEIR_OTLP=http://a OTEL_EXPORTER_OTLP_PROTOCOL=grpc", both + "0|0"},
		{"OTEL_EXPORTER_OTLP_ENDPOINT=a:4318", "||0|2"},
	} {
		config, err := Load(hostenv.Env{Vars: strings.Fields(c[0])}, "", "", Flags(""))
		if err != nil {
			t.Fatal(err)
		}
		if e := config.Export(); fmt.Sprintf("%s|%s|%v|%d", e.Metrics, e.Traces, e.Ratio, len(e.Problems)) != c[1] {
			t.Errorf("%s: got %+v, want %s", c[0], e, c[1])
		}
	}
}
