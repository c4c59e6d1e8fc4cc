package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// A ResourceManager has TaskManagers started for a job, is killed, and comes back. The job runs on, and gets other slots from the next one.
func TestAResourceManagerInAProcessOfItsOwnIsKilledAndFollowed(t *testing.T) {
	t.Parallel()
	rpc, err := loopback.Free(2)
	if err != nil {
		t.Fatal(err)
	}
	s, arguments := fleetIn(t, "--rpc="+rpc[0], "--driver=", "--resourcemanager="+rpc[1])
	resources := []string{
		config.RoleResourceManager, "--data=rm", "--checkpoint-storage=shared", "--listen=127.0.0.1:0", "--slots=1", "--rpc=" + rpc[1], "--jobmanager=" + rpc[0], "--taskmanagers=0..3",
	}
	first := launch(t, s, resources...)
	first.until(t, "server is listening")
	follow(first.lines)
	manager := launch(t, s, arguments...)
	to := "--server=http://" + manager.until(t, `server is listening.* control=(\S+)`)[1]
	manager.until(t, "jobmanager leads")
	follow(manager.lines)
	succeeds(t, s.dir, "deploy", to)
	inState(t, s.dir, "spread", to, jobmanager.Running)

	first.stop()
	<-first.exit
	if out, code := outcome(t, s.dir, "taskmanagers", to); code != usererr.ExitFailed || !strings.Contains(out, "ResourceManager cannot be reached") {
		t.Errorf("exit %d: %s", code, out)
	}
	second := launch(t, s, resources...)
	second.until(t, "jobmanager leads")
	follow(second.lines)
	err = apiclient.Poll(t.Context(), defaultTimeout, apiclient.PollInterval, func() (bool, error) { // the JobManager learns of the connection a moment later
		_, code := outcome(t, s.dir, "taskmanagers", to)
		return code == usererr.ExitOK, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	succeeds(t, s.dir, "scale", "spread", "--parallelism=2", to)
	out, _ := outcome(t, s.dir, "jobs", "spread", "-o", "json", to)
	var view jobmanager.JobView
	if err := json.Unmarshal([]byte(out), &view); err != nil || view.Restarts != 0 || view.Parallelism != 2 || view.Attempt != 2 {
		t.Errorf("error %v, want the second attempt, behind a final checkpoint: %s", err, out)
	}
}
