package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/weir-run/weir/cmd/weir/internal/server"
	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/resourcemanager/subprocess"
)

// spreadDocument is a job that needs three slots and no broker.
const spreadDocument = `kind: weir.v1/job
spec: {name: spread, parallelism: 3}
---
kind: weir.v1/module
spec: {file: control.wasm}
`

// fleetIn is a folder with a job that needs three slots, and how to start a JobManager there that has as many TaskManagers started.
func fleetIn(t *testing.T, more ...string) (s *shell, arguments []string) {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, "control.wasm", string(small(t, "control")))
	write(t, dir, "module.yaml", spreadDocument)
	s = shellIn(dir, server.Assemble)
	s.environ = append(s.environ, "WEIR_JOIN_TOKEN=a token for tests that is long enough", "WEIR_DRIVER=process")
	t.Cleanup(func() { // what a test leaves that has failed
		left := subprocess.New(subprocess.Config{Lock: func(folder string) string { return filepath.Join(folder, datadir.LockFile) }})
		for _, folder := range taskManagers(t, dir) {
			if err := left.Stop(context.Background(), folder); err != nil {
				t.Error(err)
			}
		}
	})
	return s, append([]string{config.RoleJobManager, "--data=jm", "--checkpoint-storage=shared", "--listen=127.0.0.1:0", "--slots=1"}, more...)
}

// taskManagers are the data directories of those that were ever started.
func taskManagers(t *testing.T, dir string) []string {
	t.Helper()
	folders, err := filepath.Glob(filepath.Join(dir, "*", datadir.TaskManagers, "*"))
	if err != nil {
		t.Fatal(err)
	}
	return folders
}

// follow reads what a JobManager writes, which waits for that, and returns names of TaskManagers that it loses.
func follow(lines *bufio.Scanner) <-chan string {
	lost := make(chan string, 8)
	go func() { // ends with those who write there
		for lines.Scan() {
			if found := regexp.MustCompile(`taskmanager lost.* taskmanager=(\S+)`).FindStringSubmatch(lines.Text()); found != nil {
				lost <- found[1]
			}
		}
	}()
	return lost
}

// launch starts a role in a process of its own, which is killed when the test ends. What it writes has to be read.
func launch(t *testing.T, s *shell, arguments ...string) *running {
	t.Helper()
	ctx, kill := context.WithCancel(t.Context())
	process := exec.CommandContext(ctx, os.Args[0], arguments...)
	output, input, err := os.Pipe() // which TaskManagers that it has started go on to write to
	if err != nil {
		t.Fatal(err)
	}
	process.Dir, process.Env, process.Stderr = s.dir, s.environ, input
	process.Cancel = func() error {
		// A compiler child would outlive it, and write to the directory that the test removes.
		if err := process.Process.Signal(syscall.SIGSTOP); err != nil {
			return err
		}
		_ = exec.Command("pkill", "-KILL", "-P", strconv.Itoa(process.Process.Pid), "-f", wasm.CompilerCommand).Run() // fails if it has none
		return process.Process.Kill()
	}
	if err := errors.Join(process.Start(), input.Close()); err != nil {
		t.Fatal(err)
	}
	r := &running{lines: bufio.NewScanner(output), stderr: &sharedOutput{}, stop: kill, exit: make(chan int, 1)}
	go func() {
		_ = process.Wait() // its exit code says the same
		r.exit <- process.ProcessState.ExitCode()
		close(r.exit)
	}()
	t.Cleanup(func() { kill(); <-r.exit }) // it writes no more into what is removed next
	return r
}

func succeeds(t *testing.T, dir string, args ...string) {
	t.Helper()
	if out, code := outcome(t, dir, args...); code != usererr.ExitOK {
		t.Fatalf("%s: exit %d: %s", args[0], code, out)
	}
}

func TestTaskManagersComeForAJobAndGoWithIt(t *testing.T) {
	t.Parallel()
	s, arguments := fleetIn(t, "--rpc=127.0.0.1:0", "--taskmanagers=1..3", "--taskmanager-idle=1s")
	manager := begin(t, s, "stderr", arguments...)
	to := "--server=http://" + manager.until(t, `server is listening.* control=(\S+)`)[1]
	manager.until(t, "jobmanager leads")
	lost := follow(manager.lines)
	succeeds(t, s.dir, "deploy", to)
	inState(t, s.dir, "spread", to, jobmanager.Running)
	succeeds(t, s.dir, "stop", "spread", to)
	succeeds(t, s.dir, "delete", "spread", to)
	for first := <-lost; first == <-lost; { // one that a busy machine has silenced comes again
	}
	manager.stop()
	if code := <-manager.exit; code != usererr.ExitOK {
		t.Errorf("exit %d", code)
	}
	folders := taskManagers(t, s.dir)
	if len(folders) != 3 {
		t.Errorf("started were %s", folders)
	}
	for _, folder := range folders {
		held, err := datadir.Lock(folder)
		if err != nil {
			t.Errorf("a TaskManager is left: %v", err)
			continue
		}
		held.Close() // it was free
	}
}

func TestTaskManagersOutliveAJobManagerThatIsKilledAndAreTheNextOnes(t *testing.T) {
	t.Parallel()
	rpc, err := loopback.Free(1)
	if err != nil {
		t.Fatal(err)
	}
	s, arguments := fleetIn(t, "--rpc="+rpc[0], "--taskmanagers=0..3")
	first := launch(t, s, arguments...)
	to := "--server=http://" + first.until(t, `server is listening.* control=(\S+)`)[1]
	first.until(t, "jobmanager leads")
	follow(first.lines)
	succeeds(t, s.dir, "deploy", to)
	inState(t, s.dir, "spread", to, jobmanager.Running)
	processes := func() (ids []string) {
		for _, folder := range taskManagers(t, s.dir) {
			ids = append(ids, string(readFile(t, filepath.Join(folder, datadir.LockFile))))
		}
		return ids
	}
	before := processes()
	first.stop()
	<-first.exit

	next := begin(t, s, "stderr", arguments...)
	to = "--server=http://" + next.until(t, `server is listening.* control=(\S+)`)[1]
	next.until(t, "jobmanager leads")
	follow(next.lines)
	inState(t, s.dir, "spread", to, jobmanager.Running)
	if after := processes(); len(before) != 3 || !slices.Equal(before, after) {
		t.Errorf("TaskManagers were %q, and are %q", before, after)
	}
}

func TestSettingsOfADriverThatCannotWorkAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		args []string
		want string
	}{
		"no driver":            {[]string{"--taskmanagers=0..2"}, "driver is missing"},
		"an unknown driver":    {[]string{"--driver=yarn"}, `driver is "yarn"; want process, exec or kubernetes`},
		"no range":             {[]string{"--driver=process", "--taskmanagers=8"}, `taskmanagers is "8"; want MIN..MAX`},
		"none at most":         {[]string{"--driver=process", "--taskmanagers=0..0"}, `taskmanagers is "0..0"`},
		"a range upside down":  {[]string{"--driver=process", "--taskmanagers=3..2"}, `taskmanagers is "3..2"`},
		"too many":             {[]string{"--driver=process", "--taskmanagers=0..1000"}, "at most 100"},
		"no time":              {[]string{"--driver=process", "--taskmanager-idle=0s"}, `taskmanager-idle is "0s"`},
		"no label":             {[]string{"--driver=process", "--labels=zone"}, `labels is "zone": label "zone" is not name=value`},
		"no number of slots":   {[]string{"--driver=process", "--spare-slots=-1"}, `spare-slots is "-1"; want 0 or more`},
		"too few for those":    {[]string{"--driver=process", "--taskmanagers=0..2", "--slots=2", "--spare-slots=5"}, "spare-slots is 5, but the limit is 2 TaskManagers with 2 slots each"},
		"a process of its own": {[]string{"--driver=process", "--resourcemanager=rm:6124"}, "driver and resourcemanager cannot both be set"},
		"another one's":        {[]string{"--driver=process", "--start-command=x {name}"}, "start-command and stop-command require the exec driver"},
		"no command":           {[]string{"--driver=exec", "--stop-command=x {name}"}, "TaskManager start command: the command is empty"},
		"no name":              {[]string{"--driver=exec", "--start-command=x {name}", "--stop-command=x"}, "TaskManager stop command: missing {name}"},
		"the other jobmanager": {[]string{"--driver=process", "--high-availability=file:lock"}, "jobmanager is missing"},
	} {
		var complaint bytes.Buffer
		s := &shell{out: &bytes.Buffer{}, err: &complaint, dir: t.TempDir()}
		args := append([]string{"jobmanager", "--checkpoint-storage=c", "--join-token=${env:TOKEN}", "--print-config"}, c.args...)
		if code := s.run(t.Context(), args); code == usererr.ExitOK || !strings.Contains(complaint.String(), c.want) {
			t.Errorf("%s: exit %d: %s", name, code, &complaint)
		}
	}
}

func TestADriverIsReadFromAFile(t *testing.T) {
	dir, out, complaint := t.TempDir(), &bytes.Buffer{}, &bytes.Buffer{}
	write(t, dir, "weir.yaml", "checkpoint-storage: c\njoin-token: ${env:TOKEN}\ndriver: exec\ntaskmanager-idle: 5m\n"+
		"start-command: systemctl start weir@{name}\nstop-command: systemctl stop weir@{name}\n")
	s := &shell{out: out, err: complaint, dir: dir}
	if code := s.run(t.Context(), []string{"jobmanager", "--config=weir.yaml", "--print-config"}); code != usererr.ExitOK {
		t.Fatalf("exit %d: %s", code, complaint)
	}
	for _, want := range []string{
		"driver: exec\n", "taskmanagers: 0..4\n", "taskmanager-idle: 5m0s\n", "start-command: systemctl start weir@{name}\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in %s", want, out)
		}
	}
}
