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
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

func TestAlertsFire(t *testing.T) {
	run(t, exec.Command("promtool", "test", "rules", "testdata/alerts_test.yaml"))
}

func TestQueriesReturnData(t *testing.T) {
	t.Parallel()
	server := startCounter(t)
	prometheus := startPrometheus(t, strings.TrimPrefix(server.URL, "http://"))
	for _, query := range queries(t) {
		must(t, kubecluster.Eventually(t.Context(), func() error {
			if _, err := server.Invoke(t.Context(), "example/counter", "ann", []byte("1")); err != nil {
				return err
			}
			return hasData(prometheus, query)
		}))
	}
	metrics, err := http.Get(server.URL + "/metrics")
	must(t, err)
	defer metrics.Body.Close()
	lint := exec.Command("promtool", "check", "metrics")
	lint.Stdin = metrics.Body
	run(t, lint)
}

func read(t *testing.T, path string) []byte {
	data, err := os.ReadFile(path)
	must(t, err)
	return data
}

// queries returns the dashboard's queries, and one for each metric in the alert rules.
func queries(t *testing.T) (all []string) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	must(t, json.Unmarshal(read(t, chart+"/files/dashboard.json"), &dashboard))
	variables := strings.NewReplacer("$job_name", "counter", "$__rate_interval", "1m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, variables.Replace(target.Expr))
		}
	}
	if len(all) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	return append(all, regexp.MustCompile(`weir_\w+`).FindAllString(string(read(t, chart+"/files/alerts.yaml")), -1)...)
}

func hasData(prometheus, query string) error {
	response, err := http.PostForm("http://"+prometheus+"/api/v1/query", url.Values{"query": {"(" + query + ") >= 0"}}) // drops NaN
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var body struct {
		Error string
		Data  struct{ Result []any }
	}
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil || len(body.Data.Result) > 0 {
		return err
	}
	return fmt.Errorf("no data for %s %s", query, body.Error)
}

func startCounter(t *testing.T) *binary.Server {
	job := t.TempDir()
	must(t, guest.Build(t.Context(), filepath.Join(job, "counter.wasm"), root+"examples/counter"))
	must(t, os.WriteFile(filepath.Join(job, "module.yaml"), read(t, root+"examples/counter/module.yaml"), 0o600))
	path, err := binary.Find()
	must(t, err)
	free, err := loopback.Free(3)
	must(t, err)
	server, err := binary.Start(t.Context(), binary.Config{
		Path: path, Data: t.TempDir(), Dev: job, Kafka: free[0], Listen: free[1:], Env: []string{"WEIR_CONVENTIONAL_METRICS=true"},
	})
	must(t, err)
	t.Cleanup(func() { must(t, server.Kill()) })
	return server
}

func startPrometheus(t *testing.T, target string) (address string) {
	free, err := loopback.Free(1)
	must(t, err)
	cmd := exec.Command("prometheus", "--web.listen-address="+free[0])
	cmd.Dir = t.TempDir()
	config := fmt.Appendf(nil, "scrape_configs: [{job_name: weir, scrape_interval: 1s, static_configs: [{targets: [%q]}]}]", target)
	must(t, os.WriteFile(filepath.Join(cmd.Dir, "prometheus.yml"), config, 0o600))
	gone, err := child.Start(cmd)
	must(t, err)
	t.Cleanup(func() { must(t, child.Kill(cmd, gone)) })
	return free[0]
}
