// Package promnames translates Weir's Flink-style metric names to Prometheus's conventions: snake
// case, base units and no reserved suffixes.
package promnames

import (
	"regexp"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

var (
	wordStart = regexp.MustCompile(`[A-Z]`)
	rewording = strings.NewReplacer(
		"_num_", "_", "_number_of_", "_", "_accumulate_", "_", "_last_checkpoint_", "_last_",
		"_time_ms_per_second", "_ratio", "_time_ms", "_seconds",
	)
	helpInSeconds = strings.NewReplacer("Milliseconds per second", "Fraction of time", "milliseconds", "seconds")
)

func conventional(name string) string {
	name = rewording.Replace(strings.ToLower(wordStart.ReplaceAllString(name, "_$0")))
	if noun, ok := strings.CutSuffix(name, "_count"); ok { // reserved for histograms
		return noun + "s"
	}
	return name
}

// Conventional renames the metrics of source, and converts milliseconds to seconds.
func Conventional(source prometheus.Gatherer) prometheus.Gatherer {
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := source.Gather()
		for _, family := range families {
			if strings.Contains(family.GetName(), "TimeMs") {
				toSeconds(family)
			}
			family.Name = new(conventional(family.GetName()))
		}
		return families, err
	})
}

// toSeconds allocates new values, because a collector may reuse its own.
func toSeconds(family *dto.MetricFamily) {
	family.Help = new(helpInSeconds.Replace(family.GetHelp()))
	for _, m := range family.Metric {
		if m.Gauge != nil {
			m.Gauge = &dto.Gauge{Value: new(m.Gauge.GetValue() / 1000)}
		}
		if m.Counter != nil {
			m.Counter = &dto.Counter{Value: new(m.Counter.GetValue() / 1000)}
		}
	}
}
