//go:build kubernetes

package chart

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

const (
	// ruleMinute replaces a minute in every duration of the rules.
	ruleMinute = 3 * time.Second
	// alertLimit bounds a wait. Weir's own timeouts are not shortened.
	alertLimit = 2 * time.Minute

	prometheusConfig = `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [rules.yaml]
scrape_configs: [{job_name: weir, file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]}]
`
)

// renderRules returns the chart's rules for the release "weir" in the namespace "ops".
func renderRules(t *testing.T, flags ...string) string {
	cmd := exec.Command("helm", "template", "weir", chart, brokers, "--namespace=ops",
		"--set=monitoring.prometheusRule=true", "--show-only=templates/monitoring.yaml")
	cmd.Args = append(cmd.Args, flags...)
	_, rules, _ := strings.Cut(run(t, cmd), "\nspec:")
	return rules
}

// prometheus is a real Prometheus that evaluates the chart's rules, with shorter durations.
type prometheus struct {
	t            *testing.T
	dir, address string
}

// startPrometheus returns after the targets have been scraped.
func startPrometheus(t *testing.T, targets ...*binary.Server) *prometheus {
	free, err := loopback.Free(1)
	must(t, err)
	p := &prometheus{t: t, dir: t.TempDir(), address: free[0]}
	p.write("prometheus.yml", prometheusConfig)
	p.write("rules.yaml", regexp.MustCompile(`\b\d+m\b`).ReplaceAllStringFunc(renderRules(t), func(d string) string {
		minutes, _ := strconv.Atoi(strings.TrimSuffix(d, "m"))
		return fmt.Sprintf("%.0fs", float64(minutes)*ruleMinute.Seconds())
	}))
	p.setTargets(targets...)
	cmd := exec.Command("prometheus", "--web.listen-address="+p.address, "--log.level=error")
	cmd.Dir, cmd.Stderr = p.dir, os.Stderr
	gone, err := child.Start(cmd)
	must(t, err)
	t.Cleanup(func() { must(t, child.Kill(cmd, gone)) })
	p.await(fmt.Sprint("sum(up) == ", len(targets)))
	return p
}

func (p *prometheus) write(name, text string) { replaceFile(p.t, filepath.Join(p.dir, name), text) }

// replaceFile never lets a reader see a part of the file.
func replaceFile(t *testing.T, path, text string) {
	must(t, os.WriteFile(path+".new", []byte(text), 0o600))
	must(t, os.Rename(path+".new", path))
}

// setTargets gives the processes the labels that a PodMonitor gives to JobManagers.
func (p *prometheus) setTargets(targets ...*binary.Server) {
	var groups []string
	for i, s := range targets {
		groups = append(groups, fmt.Sprintf(`{"targets": [%q], "labels": {"namespace": "ops", "container": "weir", "pod": "weir-jobmanager-%d"}}`,
			strings.TrimPrefix(s.URL, "http://"), i))
	}
	p.write("targets.json", "["+strings.Join(groups, ",")+"]")
}

// query returns the labels of each series in the result.
func (p *prometheus) query(query string) (series []map[string]string, err error) {
	response, err := http.PostForm("http://"+p.address+"/api/v1/query", url.Values{"query": {query}})
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var body struct {
		Error string
		Data  struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil {
		return nil, err
	}
	if body.Error != "" {
		return nil, fmt.Errorf("%s: %s", query, body.Error)
	}
	for _, r := range body.Data.Result {
		series = append(series, r.Metric)
	}
	return series, nil
}

func (p *prometheus) has(query string) error {
	series, err := p.query(query)
	if err == nil && len(series) == 0 {
		return fmt.Errorf("no data for %s", query)
	}
	return err
}

// await waits until a query has a result.
func (p *prometheus) await(query string) {
	p.t.Helper()
	deadline, tick := time.After(alertLimit), time.Tick(250*time.Millisecond)
	for err := p.has(query); err != nil; err = p.has(query) {
		select {
		case <-tick:
		case <-deadline:
			others, _ := p.query(`{__name__=~"ALERTS|weir_job_state|weir_job_stalled"}`)
			p.t.Fatalf("%v; there are: %v", err, others)
		}
	}
}

// awaitAlert waits until an alert fires with the given label matchers.
func (p *prometheus) awaitAlert(name string, matchers ...string) {
	p.t.Helper()
	p.await(fmt.Sprintf(`ALERTS{alertstate="firing", alertname=%q, %s}`, name, strings.Join(matchers, ", ")))
}

// awaitNoAlert waits until the rules have been evaluated, and no alert is pending or firing.
func (p *prometheus) awaitNoAlert() {
	p.t.Helper()
	p.await(`absent(ALERTS) and on () count_over_time(up[1h]) > 3`)
}

// wantNone fails if a query has a result.
func (p *prometheus) wantNone(query string) {
	p.t.Helper()
	if series, err := p.query(query); err != nil || len(series) > 0 {
		p.t.Errorf("%s: got %v, %v; want no result", query, series, err)
	}
}

// awaitPanel waits until the dashboard's query of a metric has a result.
func (p *prometheus) awaitPanel(metric string) {
	p.t.Helper()
	for _, query := range panels(p.t) {
		if strings.Contains(query, metric) {
			p.await(query)
			return
		}
	}
	p.t.Errorf("no panel shows %s", metric)
}
