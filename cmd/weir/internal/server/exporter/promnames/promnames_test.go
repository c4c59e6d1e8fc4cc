package promnames

import (
	"os"
	"regexp"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
)

const root = "../../../../../../"

func find(t *testing.T, path, pattern string) [][]string {
	text, err := os.ReadFile(root + path)
	matches := regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
	if len(matches) == 0 {
		t.Fatalf("no metrics in %s: %v", path, err)
	}
	return matches
}

// gather translates every metric of the generated reference page. Each has the value 250.
func gather(t *testing.T) map[string]*dto.MetricFamily {
	registry, value := prometheus.NewRegistry(), func() float64 { return 250 }
	rows := find(t, "docs/reference/metrics.md", "`(\\w+)` \\| (counter|gauge|histogram) ")
	for _, row := range rows {
		switch name := row[1]; row[2] {
		case "counter":
			registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: name}, value))
		case "gauge":
			registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: name}, value))
		default:
			registry.MustRegister(prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: name}))
		}
	}
	families, err := Conventional(registry).Gather()
	byName := map[string]*dto.MetricFamily{}
	for _, family := range families {
		byName[family.GetName()] = family
	}
	if err != nil || len(byName) != len(rows) {
		t.Fatalf("%d names for %d metrics: %v", len(byName), len(rows), err)
	}
	return byName
}

func TestEveryMetricPassesPromlint(t *testing.T) {
	for _, family := range gather(t) {
		if problems, err := promlint.NewWithMetricFamilies([]*dto.MetricFamily{family}).Lint(); err != nil || len(problems) > 0 {
			t.Error(problems, err)
		}
	}
}

func TestOnlyMillisecondsAreScaled(t *testing.T) {
	families := gather(t)
	for name, want := range map[string]float64{
		"weir_task_busy_ratio": 0.25, "weir_task_busy_seconds_total": 0.25, "weir_task_records_in_total": 250, "go_goroutines": 250,
	} {
		if m := families[name].GetMetric(); len(m) != 1 || m[0].GetGauge().GetValue()+m[0].GetCounter().GetValue() != want {
			t.Errorf("%s = %v; want %v", name, m, want)
		}
	}
}

func TestAlertsAndDashboardUseExistingMetrics(t *testing.T) {
	families := gather(t)
	for _, file := range []string{"alerts.yaml", "dashboard.json"} {
		for _, match := range find(t, "deploy/helm/weir/files/"+file, `\b((?:weir|http_server|process)_\w+?)(?:_bucket|_count)?\b`) {
			if families[match[1]] == nil {
				t.Errorf("%s uses the unknown metric %s", file, match[0])
			}
		}
	}
}
