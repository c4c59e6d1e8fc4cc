package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/cmd/weir/internal/server"
	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAServerFindsItsJobsInATopic(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	dir := t.TempDir()
	write(t, dir, "control.wasm", string(small(t, "control")))
	write(t, dir, "module.yaml", spreadDocument)
	arguments := []string{
		"server", "--listen=127.0.0.1:0", "--data-plane=127.0.0.1:0", "--data=data", "--kafka=" + broker.ListenAddrs()[0],
		"--checkpoint-storage=kafka://weir-checkpoints",
	}

	s := shellIn(dir, server.Assemble)
	var stderr bytes.Buffer
	s.err = &stderr
	if code := s.run(t.Context(), arguments); code != usererr.ExitFailed || !strings.Contains(stderr.String(), "--checkpoint-topic-allow min.insync.replicas") {
		t.Fatalf("on one broker: exit %d, %s", code, &stderr)
	}

	arguments = append(arguments, "--checkpoint-topic-allow=min.insync.replicas")
	for round := range 2 {
		server := begin(t, shellIn(dir, server.Assemble), "stderr", arguments...)
		to := "--server=http://" + server.until(t, `server is listening.* control=(\S+)`)[1]
		follow(server.lines) // else it waits for a reader
		if round == 0 {
			succeeds(t, dir, "deploy", to)
		}
		inState(t, dir, "spread", to, jobmanager.Running)
		server.stop()
		if code := <-server.exit; code != usererr.ExitOK {
			t.Errorf("exit %d", code)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "data", datadir.Checkpoints)); !os.IsNotExist(err) {
		t.Errorf("there are checkpoints in the data directory: %v", err)
	}
}
