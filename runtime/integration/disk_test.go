package integration_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
)

// padded counts its messages, and keeps a kilobyte beside.
var padded = runtimetest.Module{{Type: "t/counter", States: []string{"count", "rest"}, Run: func(c *runtimetest.Call) error {
	c.SetInt(0, c.Int(0)+1)
	c.Set(1, []byte(strings.Repeat(c.Key, 1000/len(c.Key))))
	c.Put("out", c.Key, strconv.AppendInt(nil, c.Int(0), 10))
	return nil
}}}

// startOnDisk starts a cluster whose state is larger than its memory. Files of it are in dir.
func startOnDisk(t *testing.T, module runtimetest.Module) (c *runtimetest.Cluster, dir string) {
	dir = t.TempDir()
	c = runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = module
	c.Configure = func(config *taskmanager.Config) { // with each process
		space, err := disk.Open(dir, disk.Config{Memory: disk.MinMemory})
		if err != nil {
			t.Error(err)
			return
		}
		config.State = func(_ context.Context, r *taskmanager.StateRequest) (statestore.Backend, error) {
			return space.New(r.From, r.To), nil
		}
	}
	c.Start()
	c.Ready()
	return c, dir
}

func TestListsAndSumsCanBeOnDisk(t *testing.T) {
	c, dir := startOnDisk(t, slices.Concat(lines, tallies))
	c.Deploy(c.Job("job", "v1", 2))
	var want []string
	for i := range 40 {
		var words string
		for k := range 5 {
			entry := fmt.Sprint(i, "-", k, strings.Repeat("x", 900))
			want, words = append(want, entry), words+" +"+entry
		}
		c.Call("t/line", "ann", words+" -")
		want = want[1:]
		c.Call("t/tally", fmt.Sprint("key ", i), "5")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) == 0 {
		t.Fatalf("all of the state is in memory, error %v", err)
	}
	c.Crash()
	c.Start()
	running(t, c, "job")
	scale(t, c, 3)
	if got, want := string(c.Call("t/line", "ann", "?").Body), fmt.Sprintf("%d%v%s", len(want), want, want[len(want)-1]); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for i := range 40 {
		if got := string(c.Call("t/tally", fmt.Sprint("key ", i), "1").Body); got != "[6 1 5]" {
			t.Errorf("key %d: %s", i, got)
		}
	}
	c.Stop()
}

func TestStateLargerThanMemoryCountsOnceThroughCrashesAndOtherParallelisms(t *testing.T) {
	const keys, rounds = 500, 3
	c, dir := startOnDisk(t, padded)
	c.Deploy(c.Job("job", "v1", 2, "t/counter"))
	for round := range rounds {
		for i := range keys {
			c.Broker.Produce("in", fmt.Sprint("key ", i), []byte("1"))
			if i == keys/2 && round%2 == 0 {
				c.Crash()
				c.Start()
				running(t, c, "job")
			}
		}
		wait(t, c, "out", (round+1)*keys)
		if left, err := os.ReadDir(dir); err != nil || len(left) == 0 {
			t.Fatalf("all of the state is in memory, error %v", err)
		}
		scale(t, c, 3-round%2)
	}
	countedOnce(t, c, keys, rounds)
}

// countedOnce wants padded to have counted so many messages of each key.
func countedOnce(t *testing.T, c *runtimetest.Cluster, keys, rounds int) {
	t.Helper()
	counts := map[string]int{}
	for _, r := range wait(t, c, "out", rounds*keys) {
		counts[string(r.Key)]++
		if got := string(r.Value); got != strconv.Itoa(counts[string(r.Key)]) {
			t.Fatalf("message %d of %s is counted as %s", counts[string(r.Key)], r.Key, got)
		}
	}
	if len(counts) != keys {
		t.Errorf("%d keys came out, want %d", len(counts), keys)
	}
}

func TestAFileOfStateThatIsDamagedEndsTheAttemptAndTheJobGoesOnExactly(t *testing.T) {
	for how, damage := range map[string]func(content []byte) []byte{
		"cut off": func([]byte) []byte { return nil },
		"overwritten": func(content []byte) []byte {
			if at := bytes.LastIndex(content, []byte("key 7key 7")); at >= 0 { // in a value
				content[at]++
			}
			return content
		},
	} {
		t.Run(how, func(t *testing.T) {
			withBackends(t, padded, func(t *testing.T, c *backed) {
				const keys = 300
				round := func() {
					for i := range keys {
						c.Broker.Produce("in", fmt.Sprint("key ", i), []byte("1"))
					}
					time.Sleep(quiet)
				}
				c.Backend = functions.DiskState
				c.Deploy(c.Job("job", "v1", 2, "t/counter"))
				round()
				for _, name := range c.files(t) {
					content, err := os.ReadFile(name)
					if err = errors.Join(err, os.WriteFile(name, damage(content), 0o600)); err != nil {
						t.Fatal(err)
					}
				}
				round()
				countedOnce(t, c.Cluster, keys, 2)
				if events := eventsOf(t, c.Jobs); !slices.ContainsFunc(events, func(e jobmanager.Event) bool {
					return e.Kind == "failed" && strings.Contains(e.Detail, "state on disk cannot be used")
				}) {
					t.Errorf("no attempt has ended by it: %+v", events)
				}
			})
		})
	}
}
