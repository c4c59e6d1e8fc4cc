package main

import (
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestProcessesMeetByCertificateAndSayWhoTheyAre(t *testing.T) {
	rpc, err := loopback.Free(1)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write(t, dir, "control.wasm", string(small(t, "control")))
	write(t, dir, "module.yaml", strings.NewReplacer("NAME", "job", "PLACEMENT", "{}").Replace(zoneDocument))
	authority, err := kafkabroker.NewAuthority("authority")
	if err != nil {
		t.Fatal(err)
	}
	if err := authority.Issue(filepath.Join(dir, "certs"), "weir"); err != nil {
		t.Fatal(err)
	}
	s := shellIn(dir, nil)
	s.environ = append(s.environ, "WEIR_CHECKPOINT_STORAGE=shared", "WEIR_LISTEN=127.0.0.1:0",
		"WEIR_CLUSTER_CA=certs/ca.pem", "WEIR_CLUSTER_CERT=certs/cert.pem", "WEIR_CLUSTER_KEY=certs/key.pem")
	manager := launch(t, s, config.RoleJobManager, "--data=jm", "--rpc="+rpc[0])
	api := "http://" + listensAs(t, manager, "role=jobmanager")
	manager.until(t, "jobmanager leads")
	follow(manager.lines)
	host := launch(t, s, config.RoleTaskManager, "--data=t1", "--name=t1", "--jobmanager="+rpc[0], "--data-plane=127.0.0.1:0", "--slots=2")
	control := listensAs(t, host, "role=taskmanager process=t1")
	follow(host.lines)
	succeeds(t, dir, "deploy", "--server="+api)
	inState(t, dir, "job", "--server="+api, jobmanager.Running)

	response, err := http.Get("http://" + control + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(metrics)) {
		if strings.HasPrefix(line, "weir_") && !(strings.Contains(line, `role="taskmanager"`) && strings.Contains(line, `process="t1"`)) {
			t.Errorf("a metric of nobody: %s", line)
		}
	}
	if !strings.Contains(string(metrics), "weir_task_numBatches") {
		t.Errorf("no metrics of tasks: %s", metrics)
	}
}

// listensAs reads a process's log up to where it says its address of control, and wants every line to say whose it is.
func listensAs(t *testing.T, p *running, who string) (control string) {
	t.Helper()
	listening := regexp.MustCompile(`server is listening.* control=(\S+)`)
	for p.lines.Scan() {
		if !strings.Contains(p.lines.Text(), who) {
			t.Errorf("want %s in every line: %s", who, p.lines.Text())
		}
		if found := listening.FindStringSubmatch(p.lines.Text()); found != nil {
			return found[1]
		}
	}
	t.Fatalf("the process ended: %v", p.lines.Err())
	return ""
}
