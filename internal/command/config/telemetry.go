package config

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/shared/telemetry"
)

// Export is what a process sends over OTLP, according to its settings and the OTEL_* variables.
type Export struct {
	Metrics, Traces, Logs string // URLs, or empty for a signal that is off
	Ratio                 float64
	// Problems do not stop the process, because a platform may set the variables for all programs.
	Problems []string
}

// Export reads the variables that the OpenTelemetry SDK leaves to its caller.
func (c *Config) Export() (e Export) {
	if strings.EqualFold(c.otel("SDK_DISABLED"), "true") {
		return e
	}
	e.Metrics, e.Traces = e.endpoint(c, "METRICS"), e.endpoint(c, "TRACES")
	if c.OTLPLogs {
		e.Logs = e.endpoint(c, "LOGS")
	}
	e.Ratio = c.TraceRatio
	if e.Traces == "" || e.Ratio > 0 {
		return e
	}
	switch strings.ToLower(c.otel("TRACES_SAMPLER")) {
	case "", "parentbased_always_off":
	case "always_off":
		e.Traces = ""
	case "always_on", "parentbased_always_on":
		e.Ratio = 1
	case "traceidratio", "parentbased_traceidratio":
		ratio, err := strconv.ParseFloat(cmp.Or(c.otel("TRACES_SAMPLER_ARG"), "1"), 64)
		if err == nil && telemetry.CheckRatio(ratio) == nil {
			e.Ratio = ratio
		} else {
			e.Problems = append(e.Problems, "OTEL_TRACES_SAMPLER_ARG is not a number from 0 to 1")
		}
	default:
		e.Problems = append(e.Problems, "OTEL_TRACES_SAMPLER is not supported; use parentbased_traceidratio")
	}
	return e
}

func (c *Config) otel(name string) string {
	value, _ := c.env.Lookup("OTEL_" + name)
	return strings.TrimSpace(value)
}

// endpoint returns the URL for a signal, or "".
func (e *Export) endpoint(c *Config, signal string) string {
	exporters := strings.Split(strings.ToLower(strings.ReplaceAll(cmp.Or(c.otel(signal+"_EXPORTER"), "otlp"), " ", "")), ",")
	own, base := c.otel("EXPORTER_OTLP_"+signal+"_ENDPOINT"), c.otel("EXPORTER_OTLP_ENDPOINT")
	if !slices.Contains(exporters, "otlp") {
		return ""
	}
	if own+base != "" && strings.EqualFold(cmp.Or(c.otel("EXPORTER_OTLP_"+signal+"_PROTOCOL"), c.otel("EXPORTER_OTLP_PROTOCOL")), "grpc") {
		e.Problems = append(e.Problems, "the OTEL_* endpoint for "+strings.ToLower(signal)+" uses grpc; use http/protobuf")
		own, base = "", ""
	}
	address := cmp.Or(own, c.OTLP, base)
	switch u := collectorURL(address); {
	case address == "":
	case u == nil:
		e.Problems = append(e.Problems, "the OTEL_* endpoint for "+strings.ToLower(signal)+" is not an http or https URL")
	case own == "":
		return u.JoinPath("v1", strings.ToLower(signal)).String()
	default:
		u.Path = cmp.Or(u.Path, "/") // or the SDK would add its default path
		return u.String()
	}
	return ""
}

// collectorURL returns nil unless text is an HTTP URL.
func collectorURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil
	}
	return u
}

// checkTelemetry validates the settings of telemetry.
func (c *Config) checkTelemetry() error {
	if c.OTLP != "" && collectorURL(c.OTLP) == nil {
		return usererr.New(fmt.Sprintf("configuration: otlp is %q; want the URL of a collector", c.OTLP), "use an OTLP/HTTP endpoint, such as http://127.0.0.1:4318")
	}
	if err := telemetry.CheckRatio(c.TraceRatio); err != nil {
		return usererr.New("configuration: trace-ratio: " + err.Error())
	}
	if err := telemetry.CheckRatio(c.TraceSampledRatio); err != nil {
		return usererr.New("configuration: trace-sampled-ratio: " + err.Error())
	}
	for _, s := range []struct {
		set          bool
		name, signal string
	}{{c.TraceRatio > 0, "trace-ratio", "TRACES"}, {c.TraceBaggage, "trace-baggage", "TRACES"}, {c.OTLPLogs, "otlp-logs", "LOGS"}} {
		if s.set && c.OTLP+c.otel("EXPORTER_OTLP_ENDPOINT")+c.otel("EXPORTER_OTLP_"+s.signal+"_ENDPOINT") == "" {
			return usererr.New("configuration: "+s.name+" is set, but no collector is configured", "set --otlp")
		}
	}
	return nil
}
