package integration_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestADeploymentWhoseRecordIsInDoubtCanBeRepeated(t *testing.T) {
	for _, step := range []string{"create", "sync", "ack"} {
		t.Run(step, func(t *testing.T) {
			c := start(t, counter)
			var failed atomic.Int64
			c.Fault(func(s, name string) error {
				if s == step && strings.HasPrefix(name, "registry/") && failed.Add(1)%2 == 1 {
					return syscall.EIO
				}
				return nil
			})
			for parallelism := range 3 { // the first makes the job, the others restart it
				job := c.Job("job", "v1", 1+parallelism)
				if view, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{}); err == nil {
					t.Fatalf("deployed although the disk failed: %+v", view)
				}
				c.Deploy(job)
			}
			if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "1" {
				t.Fatalf("%+v", got)
			}
		})
	}
}

func TestARecordWithoutItsCurrentVersionFailsItsJobAlone(t *testing.T) {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	c.Modules["v2"] = runtimetest.Module{{Type: "t/counter", States: []string{"n", "more"}, Run: counter[0].Run}}
	var away atomic.Bool
	c.Configure = func(config *taskmanager.Config) {
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			if away.Load() {
				return nil, errors.New("no such thing")
			}
			return c.Broker.Ingress(r)
		}
	}
	c.Start()
	c.Ready()
	other := c.Job("other", "v1", 1)
	other.Namespace = "other"
	c.Deploy(other)
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/counter", "ann", "1")
	away.Store(true)
	if view, err := c.Jobs.Deploy(t.Context(), c.Job("job", "v2", 2, "t/counter"), jobmanager.DeployOptions{}); err == nil {
		t.Fatalf("deployed %+v", view)
	}
	away.Store(false)
	running(t, c, "job")
	c.Stop()
	names, err := c.Storage.List(t.Context(), "registry/job/")
	if err != nil {
		t.Fatal(err)
	}
	newest := names[len(names)-1]
	file, err := c.Storage.Open(t.Context(), newest)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(io.NewSectionReader(file, 0, file.Size()))
	if err != nil {
		t.Fatal(err)
	}
	text, format, err := checkpoint.OpenText("weir-job", 1, body)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte(`"current":1`), []byte(`"current":9`), 1)
	if err := c.Storage.Delete(t.Context(), newest); err != nil {
		t.Fatal(err)
	}
	if err := c.Storage.Create(t.Context(), newest, func(w io.Writer) error {
		_, err := w.Write(checkpoint.SealText("weir-job", format, text))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	c.Start()
	running(t, c, "other")
	if view := inState(t, c, "job", jobmanager.Failed); !strings.Contains(view.Error, "version 9 is missing") {
		t.Errorf("%+v", view)
	}
	if kept, err := c.Jobs.Checkpoints(t.Context(), "job"); err != nil || len(kept) == 0 {
		t.Errorf("checkpoints %+v, %v", kept, err)
	}
	if view, err := c.Jobs.Restart(t.Context(), "job"); err != nil || view.Version != 2 {
		t.Fatalf("%+v, %v", view, err)
	}
	running(t, c, "job")
	if got := c.Call("t/counter", "ann", "1"); string(got.Body) != "2" {
		t.Errorf("%+v", got)
	}
}

// A savepoint can be visible without being durable. After a power loss, the next leader would remove
// its files.
func TestASavepointIsSyncedBeforeItIsUsed(t *testing.T) {
	c := start(t, counter)
	c.Deploy(c.Job("job", "v1", 1))
	c.Call("t/counter", "ann", "41")
	fail := func(step, suffix string) {
		c.Fault(func(s, name string) error {
			if s == step && strings.HasPrefix(name, "savepoints/") && strings.HasSuffix(name, suffix) {
				return syscall.EIO
			}
			return nil
		})
	}
	fail("sync", "/savepoint")
	if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "s"); err != nil {
		t.Fatal(err)
	}
	c.Crash()
	c.Start()
	c.Ready()
	second := c.Job("second", "v1", 1)
	second.Namespace = "other"
	fail("directory", "/s")
	if _, err := c.Jobs.Deploy(t.Context(), second, jobmanager.DeployOptions{Savepoint: "s"}); err == nil {
		t.Error("a job started from a savepoint that could not be synced")
	}
	c.Fault(nil)
	from(t, c, second, "s")
}
