package integration_test

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/disk"
)

const (
	// hoarded keys have hoardBytes each, of which memory holds a few.
	hoarded    = 300
	hoardBytes = 4000
)

// hoard adds numbers up, beside much that it keeps. Asked to, it tells its sum in an hour.
var hoard = runtimetest.Module{{Type: "t/hoard", States: []string{"sum", "rest"}, Run: func(c *runtimetest.Call) error {
	switch text := string(c.Value); text {
	case "later":
		c.SendLater(c.Function, c.Key, []byte("tell"), time.Hour.Milliseconds(), "")
	case "tell":
		c.Put("out", c.Key, strconv.AppendInt(nil, c.Int(0), 10))
	default:
		n, err := strconv.ParseInt(text, 10, 64)
		if c.SetInt(0, c.Int(0)+n); n > 0 {
			c.Set(1, make([]byte, hoardBytes))
		}
		c.Reply(strconv.AppendInt(nil, c.Int(0), 10))
		return err
	}
	return nil
}}}

// hoarding is a job of hoard with state on disk, each of whose keys has the sum 1.
type hoarding struct {
	*runtimetest.Cluster
	t      *testing.T
	dir    string
	loaded atomic.Int64 // bytes of blocks that the last process has loaded
}

// weighed counts what is loaded.
type weighed struct {
	*disk.Backend
	bytes *atomic.Int64
}

func (w weighed) Load(group functions.KeyGroup, block []byte) error {
	w.bytes.Add(int64(len(block)))
	return w.Backend.Load(group, block)
}

func startHoarding(t *testing.T) *hoarding {
	h := &hoarding{Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead")), t: t, dir: t.TempDir()}
	h.Modules["v1"], h.Backend = hoard, functions.DiskState
	h.Configure = func(config *taskmanager.Config) {
		space, err := disk.Open(h.dir, disk.Config{Memory: disk.MinMemory})
		if err != nil {
			t.Fatal(err)
		}
		h.loaded.Store(0)
		config.State = func(_ context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			return weighed{space.New(r.From, r.To), &h.loaded}, nil
		}
	}
	h.Start()
	h.Ready()
	h.Deploy(h.Job("job", "v1", 2))
	h.add(1, 1)
	return h
}

// add adds a number to every key.
func (h *hoarding) add(n, want int) {
	h.t.Helper()
	for i := range hoarded {
		if got := string(h.Call("t/hoard", fmt.Sprint(i), strconv.Itoa(n)).Body); got != strconv.Itoa(want) {
			h.t.Fatalf("key %d has the sum %s, want %d", i, got, want)
		}
	}
}

func (h *hoarding) restart() {
	h.Crash()
	h.Start()
	running(h.t, h.Cluster, "job")
}

func TestStateOnDiskIsNotReplayedAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHoarding(t)
		for i := range hoarded {
			h.Call("t/hoard", fmt.Sprint(i), "later")
		}
		for sum := 1; sum <= 3; sum++ {
			time.Sleep(time.Second) // folds end
			h.add(0, sum)           // and are in the manifest
			h.restart()
			if loaded := h.loaded.Load(); loaded > hoarded*hoardBytes/4 {
				t.Errorf("%d bytes are loaded, for a state of %d", loaded, hoarded*hoardBytes)
			}
			scale(t, h.Cluster, 1+sum)
			h.add(1, sum+1)
		}
		time.Sleep(time.Hour)
		told := map[string]bool{}
		for _, r := range wait(t, h.Cluster, "out", hoarded) {
			if told[string(r.Key)] || string(r.Value) != "4" {
				t.Fatalf("key %s tells %s, and has told before: %t", r.Key, r.Value, told[string(r.Key)])
			}
			told[string(r.Key)] = true
		}
	})
}

// A host that was away comes back with what it has kept, when the job has gone on from a backup, and has given the same numbers to other checkpoints.
func TestStateOnDiskOfAnUndonePastIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHoarding(t)
		h.Stop()
		backup := filesOf(t, h.Storage)
		h.restart()
		h.Call("t/hoard", "0", "100")
		h.restart() // an attempt renews all images
		h.Call("t/hoard", "0", "0")
		h.Stop()
		putBack(t, h.Storage, backup)
		away := h.dir
		h.dir = t.TempDir()
		time.Sleep(time.Second)
		h.restart()
		for range 15 {
			h.Call("t/hoard", "1", "0")
		}
		h.dir = away
		h.restart()
		h.add(0, 1)
	})
}

func TestTasksThatAreAheadOfTheLogAreNotTakenOver(t *testing.T) {
	c := startProcesses(t, hoard, 2)
	c.Reconcile = reconcile
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/hoard", "ann", "1")
	backup := filesOf(t, c.Storage)
	for range 3 {
		c.Call("t/hoard", "ann", "100")
	}
	c.EndJobManager()
	putBack(t, c.Storage, backup)
	c.Lead()
	attemptOf(t, c, "job")
	if got := c.Call("t/hoard", "ann", "1"); string(got.Body) != "2" {
		t.Errorf("the answer is %+v, and the log has 1", got)
	}
}

func putBack(t *testing.T, storage checkpoint.Storage, backup map[string]string) {
	for name := range filesOf(t, storage) {
		if err := storage.Delete(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	for name, content := range backup {
		if err := storage.Create(t.Context(), name, func(w io.Writer) error { _, err := io.WriteString(w, content); return err }); err != nil {
			t.Fatal(err)
		}
	}
}

func filesOf(t *testing.T, storage checkpoint.Storage) map[string]string {
	names, err := storage.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, name := range names {
		f, err := storage.Open(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		var content strings.Builder
		if _, err := io.Copy(&content, io.NewSectionReader(f, 0, f.Size())); err != nil {
			t.Fatal(err)
		}
		files[name] = content.String()
	}
	return files
}
