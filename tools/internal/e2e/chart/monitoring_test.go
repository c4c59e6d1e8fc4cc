//go:build kubernetes

package chart

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/kubecluster"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

func TestAlertsFire(t *testing.T) {
	run(t, exec.Command("promtool", "test", "rules", "testdata/alerts_test.yaml"))
}

func TestRulesFollowTheValues(t *testing.T) {
	for value, want := range map[string]string{
		"backup.maxAge=90m":     `weir_backup_last_complete_timestamp_seconds{namespace="ops", pod=~"weir-jobmanager-[0-9]+"}) > 5400`,
		"jobManager.replicas=2": `weir_backup_last_complete_timestamp_seconds{namespace="ops", pod=~"weir-jobmanager-[0-9]+"}) > 90000`,
	} {
		if rules := renderRules(t, "--set="+value); !strings.Contains(rules, want) {
			t.Errorf("with %s, the rules lack %s:\n%s", value, want, rules)
		}
	}
}

func TestQueriesReturnData(t *testing.T) {
	t.Parallel()
	server := startCounter(t)
	prometheus := startPrometheus(t, server)
	inRules := regexp.MustCompile(`weir_\w+`).FindAllString(string(read(t, chart+"/files/alerts.yaml")), -1)
	for _, query := range slices.DeleteFunc(append(panels(t), inRules...), conditional.MatchString) {
		must(t, kubecluster.Eventually(t.Context(), func() error {
			if _, err := server.Invoke(t.Context(), "example/counter", "ann", []byte("1")); err != nil {
				return err
			}
			return prometheus.has("(" + query + ") >= 0") // drops NaN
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

// conditional matches the metrics that a healthy server without TLS, backups or GitOps does not have.
// TestAlertsUnderFaults, TestBackupAlerts and the tests in ../gitops check their queries.
var conditional = regexp.MustCompile(`weir_(job_stalled|job_process_deaths|certificate_|backup_|gitops_)`)

// panels returns the dashboard's queries for all jobs.
func panels(t *testing.T) (all []string) {
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	must(t, json.Unmarshal(read(t, chart+"/files/dashboard.json"), &dashboard))
	variables := strings.NewReplacer("$job_name", ".+", "$__rate_interval", "1m")
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, variables.Replace(target.Expr))
		}
	}
	if len(all) == 0 {
		t.Fatal("the dashboard has no queries")
	}
	return all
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
