package integration_test

import (
	"errors"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestCheckpointsAreDescribedVerifiedAndCompared(t *testing.T) {
	c := startInFiles(t, counter)
	c.Deploy(c.Job("job", "v1", 2, "t/counter"))
	c.Broker.Produce("in", "ann", []byte("1"))
	wait(t, c, "out", 1)
	from := c.Call("t/counter", "bob", "1").Epoch
	c.Call("t/counter", "ann", "41")
	c.Call("t/counter", "cid", "1")
	to := c.Call("t/counter", "bob", "0").Epoch
	diff, err := c.Jobs.DiffCheckpoints(t.Context(), "job", from, to)
	want := jobmanager.StateDiff{Function: "t/counter", State: "n", Added: 1, Changed: 1, Same: 1, Bytes: 8}
	if err != nil || len(diff.States) != 1 || diff.States[0] != want {
		t.Fatalf("%+v %v, want %+v", diff, err, want)
	}
	back, err := c.Jobs.DiffCheckpoints(t.Context(), "job", to, from)
	want = jobmanager.StateDiff{Function: "t/counter", State: "n", Removed: 1, Changed: 1, Same: 1, Bytes: -8}
	if err != nil || len(back.States) != 1 || back.States[0] != want {
		t.Fatalf("%+v %v, want %+v", back, err, want)
	}
	d, err := c.Jobs.Checkpoint(t.Context(), "job", to)
	if err != nil || d.Number != to || d.KeyGroups != 16 || d.Parallelism != 2 || len(d.Contents) == 0 {
		t.Fatalf("%+v %v", d, err)
	}
	read := int64(0)
	for _, p := range d.Positions {
		if p.Ingress != "in" || p.Topic != "in" {
			t.Errorf("%+v", p)
		}
		read += p.Offset
	}
	if len(d.Positions) != 4 || read != 1 {
		t.Errorf("positions %+v", d.Positions)
	}
	if v, err := c.Jobs.VerifyCheckpoint(t.Context(), "job", to); err != nil || v.Number != to {
		t.Fatalf("%+v %v", v, err)
	}
	_, err = c.Jobs.VerifyCheckpoint(t.Context(), "job", to+1000)
	refused(t, err, "unknown-checkpoint", "weir checkpoints list job")
	_, err = c.Jobs.DiffCheckpoints(t.Context(), "job", to+1000, to)
	refused(t, err, "unknown-checkpoint", "job")
	for _, f := range d.Contents {
		if f.Kind == "delta" {
			c.Storage.Flip(f.Name, 100)
			break
		}
	}
	if _, err := c.Jobs.VerifyCheckpoint(t.Context(), "job", to); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Fatalf("a flipped bit: %v", err)
	}
}

func TestCheckpointsAreKeptByTheirAgeToo(t *testing.T) {
	c := start(t, counter)
	job := c.Job("job", "v1", 1)
	job.Checkpoints.RetainFor = time.Hour
	c.Deploy(job)
	kept := func() int {
		for range 150 { // two clean-ups and more
			c.Call("t/counter", "ann", "1")
		}
		all, err := c.Jobs.Checkpoints(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		return len(all)
	}
	if n := kept(); n < 150 {
		t.Errorf("%d checkpoints are kept of 150 in an hour", n)
	}
	job.Checkpoints.RetainFor = time.Nanosecond
	c.Deploy(job)
	if n := kept(); n > 150 {
		t.Errorf("%d checkpoints are kept, want 3 and those since the last clean-up", n)
	}
	c.Stop()
}
