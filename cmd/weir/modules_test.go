package main

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/cmd/weir/internal/server"
	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
	"github.com/weir-run/weir/runtime/jobmanager"
)

// damage flips a bit in the middle of every file below a folder of a data directory.
func damage(t *testing.T, folder string) {
	t.Helper()
	damaged := 0
	err := filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		b[len(b)/2] ^= 1
		damaged++
		return os.WriteFile(path, b, 0o600)
	})
	if err != nil || damaged == 0 {
		t.Fatalf("damage %s: %d files, %v", folder, damaged, err)
	}
}

// serving starts a server on dir/data. It returns the flag that leads commands to it, and what ends it.
func serving(t *testing.T, dir string) (to string, end func()) {
	t.Helper()
	server := begin(t, shellIn(dir, server.Assemble), "stderr", "server", "--data", "data", "--listen", "127.0.0.1:0", "--data-plane", "127.0.0.1:0")
	to = "--server=http://" + server.until(t, `server is listening.* control=(\S+)`)[1]
	go func() { // ends with the server, which waits for who reads its log
		for server.lines.Scan() {
		}
	}()
	return to, func() {
		t.Helper()
		server.stop()
		if code := <-server.exit; code != usererr.ExitOK {
			t.Errorf("exit %d", code)
		}
	}
}

// outcome runs a command to its end, and returns what it printed and its exit code.
func outcome(t *testing.T, dir string, args ...string) (string, int) {
	t.Helper()
	s, out := shellIn(dir, nil), &bytes.Buffer{}
	s.out, s.err = out, out
	code := s.run(t.Context(), args)
	return out.String(), code
}

// inState waits until the job is in a state, and returns what weir jobs says of it.
func inState(t *testing.T, dir, job, to string, state jobmanager.JobState) string {
	t.Helper()
	var out string
	err := apiclient.Poll(t.Context(), defaultTimeout, apiclient.PollInterval, func() (bool, error) {
		out, _ = outcome(t, dir, "jobs", job, "-o", "json", to)
		return strings.Contains(out, `"state": "`+string(state)+`"`), nil
	})
	if err != nil {
		t.Fatalf("the job does not become %s: %v: %s", state, err, out)
	}
	return out
}

// deployedTo deploys the control function to a server whose data is below dir, and ends that.
func deployedTo(t *testing.T, dir string) {
	t.Helper()
	write(t, dir, "control.wasm", string(small(t, "control")))
	to, end := serving(t, dir)
	if out, code := outcome(t, dir, "deploy", "control.wasm", to); code != usererr.ExitOK {
		t.Fatalf("deploy: %s", out)
	}
	end()
}

func TestADamagedModuleFailsItsJobAndADeploymentMendsBoth(t *testing.T) {
	dir := t.TempDir()
	deployedTo(t, dir)
	damage(t, filepath.Join(dir, "data", datadir.Cache))
	to, end := serving(t, dir)
	inState(t, dir, "control", to, jobmanager.Running)
	// A call loads the module. This one fails every call that reaches it.
	if out, _ := outcome(t, dir, "invoke", "test/control", "k", to); !strings.Contains(out, "invocation-failed") {
		t.Fatalf("the module was not compiled again: %s", out)
	}
	end()
	damage(t, filepath.Join(dir, "data", datadir.Cache))
	damage(t, filepath.Join(dir, "data", datadir.Modules))
	to, end = serving(t, dir)
	inState(t, dir, "control", to, jobmanager.Running)
	if out, _ := outcome(t, dir, "invoke", "test/control", "k", to); strings.Contains(out, "invocation-failed") {
		t.Fatalf("a damaged module ran: %s", out)
	}
	out := inState(t, dir, "control", to, jobmanager.Failed)
	for _, want := range []string{"module file", "is damaged", "deploy the same module again"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in: %s", want, out)
		}
	}
	if out, code := outcome(t, dir, "deploy", "control.wasm", to); code != usererr.ExitOK || !strings.Contains(out, "running") || strings.Contains(out, "waiting") {
		t.Errorf("deploy again: exit %d: %s", code, out)
	}
	inState(t, dir, "control", to, jobmanager.Running)
	end()
}

func TestCompiledCodeOfAModuleThatIsGoneLeavesAtTheStart(t *testing.T) {
	dir := t.TempDir()
	deployedTo(t, dir)
	compiled := func() (files int) {
		err := filepath.WalkDir(filepath.Join(dir, "data", datadir.Cache), func(_ string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				files++
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return files
	}
	if compiled() != 3 { // machine code, skeleton and image
		t.Fatalf("%d files in the cache", compiled())
	}
	if err := os.RemoveAll(filepath.Join(dir, "data", datadir.Modules)); err != nil {
		t.Fatal(err)
	}
	_, end := serving(t, dir)
	end()
	if compiled() != 0 {
		t.Errorf("%d files are left in the cache", compiled())
	}
}

// decided is a log that tells when a module is compiled, or is not going to be: under the race detector the compiler may
// run out of its time.
type decided struct {
	slog.Handler
	modules chan struct{}
}

func (d *decided) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "module switched to compiled code") || strings.HasPrefix(r.Message, "module cannot be compiled") {
		d.modules <- struct{}{}
	}
	return nil
}

func (d *decided) Enabled(context.Context, slog.Level) bool { return true }

func TestDevKeepsStateFromInterpretedToCompiledCodeAndOverAReload(t *testing.T) {
	dir, b := t.TempDir(), guesttest.Build(t, "../../functions/wasm/testdata/counter")
	write(t, dir, "module.yaml", strings.NewReplacer("example/counter", "test/counter", "cp source.txt", "cp source").Replace(devDocument))
	write(t, dir, "source", string(b))
	log := &decided{Handler: slog.DiscardHandler, modules: make(chan struct{}, 8)}
	s := shellIn(dir, func(ctx context.Context, w server.Resources) (*server.Node, error) {
		w.Log, w.PrepareLimit = slog.New(log), patience
		return server.Assemble(ctx, w)
	})
	dev := begin(t, s, "stdout", "dev", "--listen", "127.0.0.1:0", "--data-plane", "127.0.0.1:0", "--kafka", "127.0.0.1:0", "--timeout", patience.String())
	api := dev.until(t, `^  api +(http://127\.0\.0\.1:\d+) `)[1]
	counts := func(want string) {
		t.Helper()
		response, err := http.Post(api+"/in/test/counter/ann", "application/json", strings.NewReader("1"))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || string(body) != want {
			t.Errorf("it answered %s %q, %v; want %s", response.Status, body, err, want)
		}
	}
	dev.until(t, `^  deployed`)
	inState(t, dir, "counter", "--server="+api, jobmanager.Running) // deploying may give up its wait on a busy machine
	counts("1")
	<-log.modules
	counts("2")
	write(t, dir, "source", string(append(b, 0, 2, 1, 'x'))) // a custom section: the same code in another module
	dev.until(t, `^  reloaded  test/counter in .*, state kept$`)
	counts("3")
	<-log.modules
	counts("4")
	if code := dev.end(); code != usererr.ExitOK {
		t.Errorf("exit %d: %s", code, dev.stderr)
	}
}
