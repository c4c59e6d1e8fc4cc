package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/cmd/weir/internal/server"
	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestAJobMovesOutOfATopicAndIntoAnother(t *testing.T) {
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	dir := t.TempDir()
	write(t, dir, "control.wasm", string(small(t, "control")))
	write(t, dir, "module.yaml", spreadDocument)
	kafka := []string{"--kafka=" + broker.ListenAddrs()[0], "--checkpoint-topic-allow=min.insync.replicas"}
	serve := func(topic string) (to string) {
		server := begin(t, shellIn(dir, server.Assemble), "stderr", append([]string{
			"server", "--listen=127.0.0.1:0", "--data-plane=127.0.0.1:0", "--data=" + topic, "--checkpoint-storage=kafka://" + topic,
		}, kafka...)...)
		to = "--server=http://" + server.until(t, `server is listening.* control=(\S+)`)[1]
		follow(server.lines) // else it waits for a reader
		return to
	}
	first, second := serve("first"), serve("second")
	succeeds(t, dir, "deploy", first)
	inState(t, dir, "spread", first, jobmanager.Running)
	succeeds(t, dir, "savepoints", "create", "spread", "--name=moved", first)

	for _, c := range []struct {
		from, to string
		exit     int
		says     string
	}{
		{"between", "kafka://second", usererr.ExitFailed, "between has no complete savepoint moved"},
		{"kafka://frist", "between", usererr.ExitFailed, "open topic frist: the topic does not exist"},
		{"kafka://first", "between", usererr.ExitOK, "copied  moved: "},
		{"between", "kafka://second", usererr.ExitOK, "in 2 files, to kafka://second"},
		{"kafka://first", "kafka://second", usererr.ExitFailed, "kafka://second already has a savepoint moved"},
		{"between", "second/" + datadir.Checkpoints, usererr.ExitFailed, "stop that server"},
	} {
		out, code := outcome(t, dir, append([]string{"savepoints", "copy", "moved", "--from", c.from, "--to", c.to}, kafka...)...)
		if code != c.exit || !strings.Contains(out, c.says) {
			t.Fatalf("from %s to %s: exit %d, %s", c.from, c.to, code, out)
		}
	}
	succeeds(t, dir, "savepoints", "verify", "moved", second)
	succeeds(t, dir, "deploy", "--savepoint=moved", second)
	if view := inState(t, dir, "spread", second, jobmanager.Running); !strings.Contains(view, `"moved"`) {
		t.Errorf("it does not come from the savepoint: %s", view)
	}
}

func TestACopyChangesNothingButTheSavepointThatItMakes(t *testing.T) {
	dir, old := t.TempDir(), time.Now().Add(-time.Hour).Truncate(time.Second)
	source := filepath.Join(dir, "data", datadir.Checkpoints)
	if err := os.CopyFS(filepath.Join(source, "savepoints", "s"), os.DirFS("../../runtime/integration/testdata/savepoint-v1")); err != nil {
		t.Fatal(err)
	}
	untouched := []string{filepath.Join(dir, "data", datadir.LockFile), filepath.Join(source, ".tmp-weir-1"), filepath.Join(dir, ".tmp-1")}
	for _, file := range untouched {
		if err := errors.Join(os.WriteFile(file, nil, 0o400), os.Chtimes(file, old, old), os.Chtimes(source, old, old)); err != nil {
			t.Fatal(err)
		}
	}
	succeeds(t, dir, "savepoints", "copy", "s", "--from", source, "--to", ".")
	for _, path := range append(untouched, source) {
		if stat, err := os.Stat(path); err != nil || !stat.ModTime().Equal(old) {
			t.Errorf("%s has changed: %v", path, err)
		}
	}
	if out, code := outcome(t, dir, "savepoints", "copy", "s", "--from", "mistyped", "--to", "unused"); code != usererr.ExitFailed {
		t.Errorf("exit %d, %s", code, out)
	}
	for _, name := range []string{"mistyped", "unused"} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s was made: %v", name, err)
		}
	}
}
