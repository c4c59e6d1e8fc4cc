package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// zoneDocument is a job of two tasks without a broker, of which the name and where it is to run are to be filled in.
const zoneDocument = `kind: weir.v1/job
spec: {name: NAME, namespace: NAME, parallelism: 2, placement: PLACEMENT}
---
kind: weir.v1/module
spec: {file: control.wasm}
`

func TestTasksRunInTheProcessesThatTheirJobsAskFor(t *testing.T) {
	t.Parallel()
	rpc, err := loopback.Free(1)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write(t, dir, "control.wasm", string(small(t, "control")))
	s := shellIn(dir, nil)
	s.environ = append(s.environ, "WEIR_JOIN_TOKEN=a token for tests that is long enough", "WEIR_CHECKPOINT_STORAGE=shared", "WEIR_LISTEN=127.0.0.1:0")
	manager := launch(t, s, config.RoleJobManager, "--data=jm", "--rpc="+rpc[0])
	to := "--server=http://" + manager.until(t, `server is listening.* control=(\S+)`)[1]
	manager.until(t, "jobmanager leads")
	follow(manager.lines)
	for name, labels := range map[string]string{"t1": "zone=a", "t2": "zone=b,disk=ssd"} {
		host := launch(t, s, config.RoleTaskManager, "--data="+name, "--name="+name, "--jobmanager="+rpc[0], "--data-plane=127.0.0.1:0", "--slots=6", "--cores=3", "--labels="+labels)
		follow(host.lines)
	}
	deploy := func(name, placement string) string {
		write(t, dir, "module.yaml", strings.NewReplacer("NAME", name, "PLACEMENT", placement).Replace(zoneDocument))
		out, code := outcome(t, dir, "deploy", to)
		if code != usererr.ExitOK {
			t.Fatalf("deploy: exit %d: %s", code, out)
		}
		return out
	}
	deploy("west", "{labels: {zone: a}, perTask: {cores: 1.25}}")
	deploy("east", "{labels: {zone: b}}")
	for _, job := range []string{"west", "east"} {
		inState(t, dir, job, to, jobmanager.Running)
	}
	deploy("both", "{spreadOver: zone}")
	inState(t, dir, "both", to, jobmanager.Running)
	want := []string{"t1 with zone=a has 3 tasks of [both west], with 2.5 of 3 cores", "t2 with disk=ssd,zone=b has 3 tasks of [both east], with 0 of 3 cores"}
	var got []string
	err = apiclient.Poll(t.Context(), defaultTimeout, apiclient.PollInterval, func() (bool, error) {
		got = nil
		out, _ := outcome(t, dir, "taskmanagers", "-o", "json", to)
		var all []jobmanager.TaskManagerView
		if err := json.Unmarshal([]byte(out), &all); err != nil {
			return false, fmt.Errorf("%w: %s", err, out)
		}
		for i := range all {
			got = append(got, fmt.Sprintf("%s with %s has %d tasks of %s, with %g of %g cores",
				all[i].Name, all[i].Labels, all[i].Used, all[i].Jobs, all[i].Reserved.Cores, all[i].Resources.Cores))
		}
		return slices.Equal(got, want), nil
	})
	if err != nil {
		t.Fatalf("got %q\nwant %q: %v", got, want, err)
	}
	if out := deploy("north", "{labels: {zone: c}}"); !strings.Contains(out, "slots: 2 needed with zone=c, which none of 2 TaskManagers has") {
		t.Errorf("a job without a place is deployed: %s", out)
	}
}
