package integration_test

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/deadletter"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// letterJob drives the dead letters of the job "job".
type letterJob struct {
	*runtimetest.Cluster
	t     *testing.T
	fixed atomic.Bool

	mu    sync.Mutex
	topic []jobmanager.Letter
	last  router.Record // in the topic
	seen  []string      // what t/flaky received
}

// module has t/flaky, which fails until it is fixed, and t/fan, which sends it N messages.
func (j *letterJob) module() runtimetest.Module {
	return runtimetest.Module{{Type: "t/flaky", States: []string{"n:bytes"}, Run: func(c *runtimetest.Call) error {
		seen := fmt.Sprintf("%s kind %d from %s/%s at %d, %d bytes, %q", c.Key, c.Kind, c.CallerType, c.CallerKey, c.Time, len(c.Value), functions.Ext(c.Ext, functions.TagCoordinates))
		for name, value := range router.Headers(c.Ext) {
			seen += fmt.Sprintf(" %s=%s", name, value)
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		if j.seen = append(j.seen, seen); !j.fixed.Load() {
			return errors.New("not fixed")
		}
		c.SetInt(0, c.Int(0)+1)
		c.Reply(strconv.AppendInt(nil, c.Int(0), 10))
		return nil
	}}, {Type: "t/fan", Run: func(c *runtimetest.Call) error {
		n, err := strconv.Atoi(string(c.Value))
		for i := range n {
			c.Send("t/flaky", c.Key+strconv.Itoa(i), nil)
		}
		return err
	}}}
}

// startLetters starts a cluster whose dead-letter topic can be listed, and takes small records only.
func startLetters(t *testing.T) *letterJob {
	j := &letterJob{t: t, Cluster: runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))}
	j.Modules["v1"], j.Log = j.module(), io.Discard
	j.Configure = func(config *taskmanager.Config) {
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			egress, err := j.Broker.Egress(r)
			return &smallTopics{Egress: egress}, err
		}
	}
	j.Broker.Refuse = func(r *router.EgressRecord) error {
		record := router.Record{Key: slices.Clone(r.Key), Value: slices.Clone(r.Value), Time: r.Time}
		for name, value := range router.Headers(slices.Clone(r.Ext)) {
			record.Headers = append(record.Headers, router.Header{Key: string(name), Value: value})
		}
		if string(r.Topic) == "dead" {
			j.publish(record)
		}
		return nil
	}
	j.Start()
	j.Ready()
	return j
}

func (j *letterJob) publish(r router.Record) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last = r
	j.topic = append(j.topic, jobmanager.ParseLetter(fmt.Sprintf("dead[0]@%d", len(j.topic)), r))
}

func (j *letterJob) withoutKafka(parallelism int) *functions.Job {
	job := j.Job("job", "v1", parallelism)
	job.Egresses = nil
	return job
}

// expect checks the job's count and the length of its list, which it returns.
func (j *letterJob) expect(open, listed int) []jobmanager.DeadLetterView {
	j.t.Helper()
	time.Sleep(time.Second) // on the synctest clock
	synctest.Wait()
	j.mu.Lock()
	j.Letters = slices.Clone(j.topic)
	j.mu.Unlock()
	view, err := j.Jobs.Job(j.t.Context(), "job")
	letters, listErr := j.Jobs.DeadLetters(j.t.Context(), "job", 20)
	if err = cmp.Or(err, listErr); err != nil || int(view.DeadLetters) != open || len(letters) != listed {
		j.t.Fatalf("%d open and %d listed, %v; want %d and %d", view.DeadLetters, len(letters), err, open, listed)
	}
	return letters
}

func (j *letterJob) redrive(want jobmanager.RedriveView, ids ...string) {
	j.t.Helper()
	if got, err := j.Jobs.Redrive(j.t.Context(), "job", ids); err != nil || got != want {
		j.t.Fatalf("redrive: %+v, %v; want %+v", got, err, want)
	}
}

func (j *letterJob) delete(want int64, ids ...string) {
	j.t.Helper()
	if got, err := j.Jobs.DeleteDeadLetters(j.t.Context(), "job", ids); err != nil || got.Deleted != want {
		j.t.Fatalf("delete: %+v, %v; want %d", got, err, want)
	}
}

func (j *letterJob) crash() {
	j.Crash()
	j.Start()
	j.Ready()
}

// recreate takes a savepoint, deletes the job and deploys next from the savepoint from, if any.
func (j *letterJob) recreate(savepoint string, next *functions.Job, from string) {
	j.t.Helper()
	_, stopErr := j.Jobs.StopWithSavepoint(j.t.Context(), "job", savepoint)
	deleteErr := j.Jobs.Delete(j.t.Context(), "job")
	if _, err := j.Jobs.Deploy(j.t.Context(), next, jobmanager.DeployOptions{Savepoint: from}); cmp.Or(stopErr, deleteErr, err) != nil {
		j.t.Fatal(stopErr, deleteErr, err)
	}
}

func TestStoredLettersSurviveCrashRescaleSavepointAndSleep(t *testing.T) {
	j := &letterJob{}
	onEveryBackend(t, j.module(), func(t *testing.T, c *backed) {
		j.t, j.Cluster = t, c.Cluster
		j.fixed.Store(false)
		j.Deploy(j.withoutKafka(3))
		j.Call("t/fan", "k", "8")
		j.crash()
		j.expect(8, 8)
		large := strings.Repeat("0123456", deadletter.PartBytes/6)
		j.Call("t/flaky", "large", large)
		j.Deploy(j.withoutKafka(2))
		j.redrive(jobmanager.RedriveView{Redriven: 9, Failed: 9})
		j.recreate("saved", sleepy(j.withoutKafka(4)), "saved")
		letters := j.expect(9, 9)
		if l := letters[8]; string(l.Value) != large || l.Redriven.Times != 1 || !strings.HasSuffix(l.RedriveCause, "not fixed") {
			t.Errorf("%d bytes, %+v, %q", len(l.Value), l.Redriven, l.RedriveCause)
		}
		stateAfter(t, j.Cluster, time.Minute, "job", jobmanager.Sleeping)
		j.expect(9, 9)
		j.delete(1, letters[0].ID)
		j.fixed.Store(true)
		j.redrive(jobmanager.RedriveView{Redriven: 8})
		j.crash()
		j.expect(0, 0)
		for i, want := range []string{"1", "2"} { // deleted, redriven
			if got := j.Call("t/flaky", letters[i].Key, ""); string(got.Body) != want {
				t.Errorf("letter %d: %+v, want %s", i, got, want)
			}
		}
	})
}

func TestStoredLettersPauseInputAtTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		job := j.Job("job", "v1", 2, "t/flaky")
		job.Egresses, job.StoreDeadLetters, job.Ingresses[0].Redis = nil, true, &functions.RedisSource{}
		j.Deploy(job)
		for i := range 10 {
			j.Call("t/fan", strconv.Itoa(i), strconv.Itoa(deadletter.MaxStored/10))
		}
		j.expect(deadletter.MaxStored, 20)
		j.Broker.Produce("in", "waiting", []byte("x"))
		j.expect(deadletter.MaxStored, 20)
		j.crash()
		letters := j.expect(deadletter.MaxStored, 20)
		if got := j.Call("t/fan", "k", "1"); got.Status != 503 || got.Problem.Type != "dead-letters-full" {
			t.Errorf("request at the limit: %+v", got)
		}
		if view, _ := j.Jobs.Job(t.Context(), "job"); view.Problem == nil || view.Problem.Code != "dead-letters" {
			t.Errorf("problem: %+v", view.Problem)
		}
		j.redrive(jobmanager.RedriveView{Redriven: 1, Failed: 1}, letters[0].ID)
		j.delete(deadletter.MaxStored)
		if got := j.expect(1, 1)[0].Key; got != "waiting" {
			t.Errorf("got the letter of %q", got)
		}
	})
}

func TestTopicLettersAreCountedUntilClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		j.Deploy(j.Job("job", "v1", 2))
		j.Call("t/fan", "k", "5")
		letters := j.expect(5, 5)
		j.crash()
		j.expect(5, 5)
		j.redrive(jobmanager.RedriveView{Redriven: 1, Failed: 1}, letters[0].ID)
		j.expect(5, 6)
		j.delete(1, letters[0].ID)
		j.expect(4, 4)
		j.fixed.Store(true)
		j.redrive(jobmanager.RedriveView{Redriven: 1}, letters[1].ID)
		j.redrive(jobmanager.RedriveView{Skipped: 1}, letters[1].ID)
		j.expect(3, 4)
		j.delete(1, letters[1].ID)
		if _, err := j.Jobs.DeleteDeadLetters(t.Context(), "job", []string{letters[2].ID, "stored-0-99"}); err == nil {
			t.Error("an unknown ID was accepted")
		}
		j.expect(3, 3)
		j.delete(3)
		j.fixed.Store(false)
		j.Call("t/flaky", "later", "")
		j.expect(1, 1)
	})
}

// legacyLetter returns a letter as release 0.1.0 wrote it.
func legacyLetter(cause string) router.Record {
	r := router.Record{Key: []byte("old"), Value: []byte("x"), Time: time.Now().UnixMilli()}
	for h := range slices.Chunk([]string{"weir-cause", cause, "weir-function", "t/flaky", "weir-coordinates", "in[0]@3", "weir-job", "job"}, 2) {
		r.Headers = append(r.Headers, router.Header{Key: h[0], Value: []byte(h[1])})
	}
	return r
}

func TestLettersBelongToTheJobsIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		j.Deploy(j.Job("job", "v1", 2))
		j.publish(legacyLetter("failed"))
		j.Call("t/fan", "k", "3")
		j.expect(3, 4)
		j.recreate("first", j.Job("job", "v1", 2), "")
		j.expect(0, 0)
		j.Call("t/fan", "other", "1")
		j.expect(1, 1)
		j.recreate("second", j.Job("job", "v1", 1), "first")
		j.expect(4, 4)
		blue := j.Job("job", "v1", 2)
		blue.Namespace = "blue"
		j.recreate("third", blue, "third")
		j.expect(0, 0)
		if _, err := j.Jobs.Redrive(t.Context(), "job", []string{"dead[0]@1"}); err == nil {
			t.Error("another namespace's letter was redriven")
		}
	})
}

func TestLettersOfEarlierReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		j.Deploy(j.Job("job", "v1", 2))
		j.publish(legacyLetter("failed"))
		j.publish(legacyLetter("the window is larger than the limit of 8388608 bytes, and this is one piece of it; use shorter windows"))
		j.expect(0, 2)
		if _, err := j.Jobs.Redrive(t.Context(), "job", []string{"dead[0]@1"}); err == nil || !strings.Contains(err.Error(), "partial result") {
			t.Errorf("redrive of a piece: %v", err)
		}
		j.redrive(jobmanager.RedriveView{Redriven: 1, Failed: 1, Unfit: 1})
		if j.expect(0, 3); !strings.HasPrefix(j.seen[0], "old kind 1 ") {
			t.Errorf("not an ingress record: %s", j.seen[0])
		}
		j.delete(1, "dead[0]@0")
		j.expect(0, 1)
		j.delete(1)
		j.expect(0, 0)
	})
}

func TestARedriveDeliversTheOriginalMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		j.Deploy(j.Job("job", "v1", 2, "t/flaky"))
		j.Broker.ProduceRecord("in", runtimetest.Record{Key: []byte("record"), Value: []byte("x"), Time: time.UnixMilli(1234), Headers: map[string]string{"weir-cause": "its own"}})
		j.Call("t/fan", "sent", "1")
		j.Call("t/flaky", "too large for the topic", strings.Repeat("x", 5000))
		j.expect(3, 3)
		j.redrive(jobmanager.RedriveView{Redriven: 3, Failed: 3})
		j.expect(3, 5)
		j.fixed.Store(true)
		j.redrive(jobmanager.RedriveView{Redriven: 3}, "dead[0]@3", "dead[0]@4", "dead[0]@5") // those of the failed redrive
		j.expect(0, 4)
		if distinct := slices.Compact(slices.Sorted(slices.Values(j.seen))); len(j.seen) != 9 || len(distinct) != 3 {
			t.Errorf("want 3 messages 3 times each:\n%s", strings.Join(j.seen, "\n"))
		}
	})
}

func TestARedriveReportsDroppedMessages(t *testing.T) {
	for _, c := range []struct {
		name, failing, dropped string
		want                   jobmanager.RedriveView
	}{
		{"by its window", "t/sum", "late", jobmanager.RedriveView{Redriven: 1, Late: 1}},
		{"by one of two windows", "t/sum", "late", jobmanager.RedriveView{Redriven: 1, Late: 1}},
		{"by an earlier session", "t/sum", "late", jobmanager.RedriveView{Redriven: 1, Late: 1}},
		{"after a step", "t/stamp", "late", jobmanager.RedriveView{Redriven: 1, Late: 1}},
		{"after a function", "t/relay", "late", jobmanager.RedriveView{Redriven: 1, Late: 1}},
		{"by a step", "t/stamp", "filtered", jobmanager.RedriveView{Redriven: 1, Filtered: 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := startLetters(t)
				module := append(windowSums(nil), runtimetest.Module{{Type: "t/relay", Run: func(c *runtimetest.Call) error {
					c.Send("t/sum", c.Key, c.Value)
					return nil
				}}}...)
				for i, f := range module {
					module[i].Run = func(call *runtimetest.Call) error {
						if f.Type == c.failing && call.Key == "bad" && !j.fixed.Load() {
							return errors.New("not fixed")
						} else if call.Key == "bad" && c.dropped == "filtered" || string(abi.PseudoHeader(call.Ext, abi.HeaderHandler)) == abi.HandlerLate {
							return nil
						}
						return f.Run(call)
					}
				}
				j.Modules["v1"] = module
				w := &windowJob{Cluster: j.Cluster, t: t}
				windows := abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10}
				switch c.name {
				case "by one of two windows":
					windows.Size, windows.Slide = 200_000, 10_000
				case "by an earlier session":
					windows = abi.Windows{Kind: abi.WindowSession, Size: 200_000}
				}
				job := w.spec(windows)
				job.Ingresses[0].Topics[0].Targets[0].Name = map[bool]string{true: "relay", false: "sum"}[c.failing == "t/relay"]
				j.Deploy(job)
				w.send("bad", "5 1")
				j.expect(1, 1)
				for i := range 16 { // to every partition
					w.send(strconv.Itoa(i), "100000")
				}
				j.expect(1, 1)
				j.fixed.Store(true)
				j.redrive(c.want)
				if got := *j.expect(c.want.Late, 1)[0].Redriven; got != (jobmanager.Redriven{Times: 1, Dropped: c.dropped}) {
					t.Errorf("listed as %+v", got)
				}
				if late := stateAfter(t, j.Cluster, 0, "job", jobmanager.Running).Totals.Late; c.failing == "t/sum" && len(late) > 0 {
					t.Errorf("the open letter also counts as late: %v", late)
				}
			})
		})
	}
}

func TestDeletingTheLetterOfAFiringFreesItsWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		j.Modules["v1"] = windowSums(func(handler string) bool { return handler == abi.HandlerFire })
		w := deployWindows(t, j.Cluster, abi.Windows{Kind: abi.WindowSliding, Size: 10, Slide: 10, Full: true})
		w.send("large", slices.Repeat([]string{"5 " + strings.Repeat("0", 100_000)}, 6)...)
		for i := range 16 { // to every partition
			w.send(strconv.Itoa(i), "100000")
		}
		j.expect(1, 1)
		before := stateAfter(t, j.Cluster, 0, "job", jobmanager.Running)
		j.delete(1)
		if after := stateAfter(t, j.Cluster, time.Second, "job", jobmanager.Running); before.Keys == 0 || after.Keys != 0 {
			t.Errorf("%d state entries before, %d after", before.Keys, after.Keys)
		}
	})
}

func TestLettersOfAFinishedBoundedJobCanBeClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := startLetters(t)
		job := j.Job("job", "v1", 2, "t/flaky")
		job.Ingresses[0].Bounded = &functions.Bound{Type: "latest"}
		for range 3 {
			j.Broker.Produce("in", "k", []byte("x"))
		}
		j.Deploy(job)
		stateAfter(t, j.Cluster, time.Minute, "job", jobmanager.Finished)
		j.delete(1, j.expect(3, 3)[0].ID)
		j.fixed.Store(true)
		j.redrive(jobmanager.RedriveView{Redriven: 2})
		stateAfter(t, j.Cluster, time.Minute, "job", jobmanager.Finished)
		j.expect(0, 2)
	})
}

func TestAPlanWarnsOfTheLettersThatARenamedJobLeavesBehind(t *testing.T) {
	replayTest(t, func(r *replayer) {
		r.write("ann", "x")
		r.ok(r.Jobs.StopWithSavepoint(r.t.Context(), "job", "saved"))
		r.ok(nil, r.Jobs.Delete(r.t.Context(), "job"))
		for name, want := range map[string]bool{"job": false, "other": true} {
			view, err := r.Jobs.Deploy(r.t.Context(), r.Job(name, "bad", 1, "t/diary"), jobmanager.DeployOptions{Savepoint: "saved", DryRun: true})
			r.ok(view, err)
			r.counts("warns "+name, strings.Contains(strings.Join(view.Warnings, ""), "1 open dead letter"), want)
		}
	})
}
