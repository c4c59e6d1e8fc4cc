package integration_test

import (
	"io"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

const goldenWidth = 40 // the burst of the golden savepoint makes its square of messages

// countedBurst is a burst whose sinks count: so state and messages have to be of one moment.
func countedBurst() runtimetest.Module {
	module := burst(goldenWidth)
	module[2].States = []string{"n"}
	module[2].Run = func(c *runtimetest.Call) error {
		c.SetInt(0, c.Int(0)+1)
		c.Put("out", c.Key, strconv.AppendInt(nil, c.Int(0), 10))
		return nil
	}
	return module
}

// bringSavepoint makes the files of a directory the savepoint "moved".
func bringSavepoint(t *testing.T, c *runtimetest.Cluster, dir string) {
	t.Helper()
	files, err := filepath.Glob(dir + "/*")
	if err != nil || len(files) < 4 {
		t.Fatalf("%v %v", files, err)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Storage.Create(t.Context(), "savepoints/moved/"+filepath.Base(file), func(w io.Writer) error {
			_, err := w.Write(b)
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Jobs.VerifySavepoint(t.Context(), "moved"); err != nil {
		t.Fatal(err)
	}
}

// The files in testdata/savepoint-v1 are those of `weir stop --savepoint` of release 0.1.0, of this job with two tasks in the middle
// of its burst: state, messages in mailboxes and in flight, and messages on disk. Every later release has to go on from there.
func TestASavepointOfAnEarlierReleaseIsRestored(t *testing.T) {
	for parallelism, groups := range map[int]int{1: 16, 2: 16, 5: 16, 3: 4, 6: 64} {
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = countedBurst()
		c.Configure = func(config *taskmanager.Config) { config.Spill.Memory = 8 << 10 }
		c.Start()
		c.Ready()
		bringSavepoint(t, c, "testdata/savepoint-v1")
		c.Broker.Produce("in", "burst", []byte("go")) // the savepoint's position is behind it
		from(t, c, withKeyGroups(c.Job("job", "v1", parallelism, "t/source"), groups), "moved")
		next := map[string]int{}
		rest := goldenRest
		for _, r := range waitCount(t, c, rest) {
			n, _ := strconv.Atoi(string(r.Value))
			if want, ok := next[string(r.Key)]; ok && n != want {
				t.Fatalf("key %s counts %d behind %d", r.Key, n, want-1)
			}
			next[string(r.Key)] = n + 1
			rest--
		}
		total := 0
		for _, n := range next {
			total += n - 1
		}
		if rest != 0 || total != goldenWidth*goldenWidth {
			t.Errorf("%d records too many, and the keys counted %d of %d", -rest, total, goldenWidth*goldenWidth)
		}
		c.Crash()
	}
}

const goldenRest = 1301 // records that were not out yet

// The files in testdata/savepoint-v1-kinds are those of `weir stop --savepoint` of release 0.1.0, of everyKind with two tasks in the middle of
// goldenRound: values, maps and lists with and without a time to live, sums, broadcast state, operator lists, timers and delayed messages.
// In the next two rounds what it holds expires, comes, is replaced and is taken back. Every later release has to go on from there.
func TestEveryKindOfStateInASavepointOfAnEarlierReleaseIsRestored(t *testing.T) {
	onEveryBackend(t, everyKind, func(t *testing.T, c *backed) {
		for round := range goldenRound + 1 { // the savepoint's positions are behind these
			beginRound(c, round)
		}
		time.Sleep(roundTime / 2)
		bringSavepoint(t, c.Cluster, "testdata/savepoint-v1-kinds")
		from(t, c.Cluster, c.Job("job", "v1", 3, "t/kinds"), "moved")
		checkRound(t, c, goldenRound)
		for _, round := range []int{goldenRound + 1, goldenRound + 2} {
			beginRound(c, round)
			checkRound(t, c, round)
		}
	})
}

const goldenRound = 3
