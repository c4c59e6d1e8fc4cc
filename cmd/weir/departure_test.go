package main

import (
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestATaskManagerKeepsItsPortsOpenForItsReplacementUntilASecondSignal(t *testing.T) {
	t.Parallel()
	rpc, err := loopback.Free(1)
	if err != nil {
		t.Fatal(err)
	}
	s, arguments := fleetIn(t, "--rpc="+rpc[0], "--driver=exec", "--start-command=true {name}", "--stop-command=true {name}")
	manager := begin(t, s, "stderr", arguments...)
	to := "--server=http://" + manager.until(t, `server is listening.* control=(\S+)`)[1]
	manager.until(t, "jobmanager leads")
	follow(manager.lines)
	tasks := launch(t, s, "taskmanager", "--name=tm", "--data=tm", "--checkpoint-storage=shared", "--jobmanager="+rpc[0],
		"--listen=127.0.0.1:0", "--data-plane=127.0.0.1:0", "--drain-timeout=10m")
	control := tasks.until(t, `server is listening.* control=(\S+)`)[1]
	tasks.until(t, "following a new JobManager leader")
	follow(tasks.lines)
	succeeds(t, s.dir, "deploy", to)
	inState(t, s.dir, "spread", to, jobmanager.Running)
	pid, err := strconv.Atoi(strings.TrimSpace(string(readFile(t, filepath.Join(s.dir, "tm", datadir.LockFile)))))
	if err != nil {
		t.Fatal(err)
	}
	terminate := func() {
		if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	terminate()
	for listed := ""; !strings.Contains(listed, `"slots": 0`); {
		listed, _ = outcome(t, s.dir, "taskmanagers", "--output=json", to)
	}
	response, err := http.Get("http://" + control + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	if response.Body.Close(); response.StatusCode != http.StatusOK {
		t.Errorf("/readyz returns %s while the TaskManager waits", response.Status)
	}
	inState(t, s.dir, "spread", to, jobmanager.Running)
	terminate()
	if code := <-tasks.exit; code != -1 {
		t.Errorf("exit %d, want the process to end by the signal", code)
	}
}
