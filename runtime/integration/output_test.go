package integration_test

import (
	"bytes"
	"context"
	"errors"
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
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

func TestAtLeastOnceOutputIsOutBeforeAJobIsFinished(t *testing.T) {
	var mu sync.Mutex
	var closed bool
	var sent int
	c := wired(t, counter, func(config *taskmanager.Config) {
		open := config.Egress
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			e, err := open(r)
			return &faultyEgress{Egress: e, run: func(ctx context.Context) error {
				<-ctx.Done()
				mu.Lock()
				closed = true
				mu.Unlock()
				return nil
			}, send: func(batch []byte, done func(error)) {
				time.AfterFunc(300*time.Millisecond, func() {
					mu.Lock()
					defer mu.Unlock()
					if !closed {
						sent++
						e.Send(batch, done)
					}
				})
			}}, err
		}
	})
	job := c.Job("job", "v1", 1)
	job.Egresses[0].Delivery = functions.AtLeastOnce
	c.Deploy(job)
	c.Call("t/counter", "ann", "1")
	if view, err := c.Jobs.Stop(limited(t), "job"); err != nil || view.State != jobmanager.Finished {
		t.Fatalf("%+v %v", view, err)
	}
	if got := c.Broker.Records("out"); len(got) != 1 {
		t.Fatalf("finished, and %d records are out", len(got))
	}
}

func TestTwoRefusedRecordsOfOneOutboxAreDiverted(t *testing.T) {
	c := start(t, counter)
	c.Broker.Refuse = func(r *router.EgressRecord) error {
		if string(r.Topic) == "out" && strings.HasPrefix(string(r.Key), "bad") {
			return errors.New("policy violation")
		}
		return nil
	}
	c.Broker.Produce("in", "bad1", []byte("1"))
	c.Broker.Produce("in", "ok", []byte("1"))
	c.Broker.Produce("in", "bad2", []byte("1"))
	go func() {
		_, _ = c.Jobs.Deploy(limited(t), c.Job("job", "v1", 1, "t/counter"), jobmanager.DeployOptions{})
	}()
	for range 3 {
		for {
			view, err := c.Jobs.Job(t.Context(), "job")
			if err == nil && view.State == jobmanager.Suspended {
				break
			}
			if len(c.Broker.Records("dead")) == 2 {
				return
			}
		}
		lanes, err := c.Jobs.Lanes(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Jobs.Divert(limited(t), "job", lanes[0].ID); err != nil {
			t.Fatal(err)
		}
	}
	t.Fatalf("three diversions, %d dead letters of 2", len(c.Broker.Records("dead")))
}

// countedRefusals counts the records that its egress refuses as too large.
type countedRefusals struct {
	router.Egress
	count *atomic.Int64
}

func (e countedRefusals) Check(r *router.EgressRecord) error {
	err := e.Egress.Check(r)
	if errors.Is(err, router.ErrTooLarge) {
		e.count.Add(1)
	}
	return err
}

func TestADeadLetterThatDoesNotFitDoesNotEndTheJob(t *testing.T) {
	var refusals atomic.Int64
	c := wired(t, counter, func(config *taskmanager.Config) {
		open := config.Egress
		config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
			e, err := open(r)
			return countedRefusals{&smallTopics{e}, &refusals}, err
		}
	})
	c.Deploy(c.Job("job", "v1", 1))
	calls := []struct {
		large, key, value string
		ext               []byte
	}{
		{"value", "ann", strings.Repeat("x", 900), nil},
		{"coordinates", "ann", "x", functions.AppendExt(nil, functions.TagCoordinates, make([]byte, 2000))},
		{"type", "ann", "x", functions.AppendExt(nil, functions.TagType, make([]byte, 2000))},
		{"key", strings.Repeat("k", 2000), "x", nil},
	}
	for _, call := range calls {
		if a := c.CallWith("t/counter", call.key, call.value, call.ext); a.Status != 500 {
			t.Fatalf("large %s: %+v", call.large, a)
		}
		if refusals.Swap(0) == 0 {
			t.Errorf("the topic did not refuse the letter with a large %s", call.large)
		}
	}
	view, err := c.Jobs.Job(t.Context(), "job")
	if err != nil || view.State != jobmanager.Running || view.Attempt != 1 {
		t.Fatalf("%+v %v", view, err)
	}
	if _, err := c.Jobs.Stop(limited(t), "job"); err != nil {
		t.Fatal(err)
	}
	if got := c.Broker.Count("dead"); got != len(calls) {
		t.Errorf("the topic has %d shortened letters, want %d", got, len(calls))
	}
}

func TestManyDeadLettersAreFewLinesOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = runtimetest.Module{{Type: "t/failing", Run: func(*runtimetest.Call) error { return errors.New(strings.Repeat("no", 4000)) }}}
		c.Log = &log
		c.Start()
		c.Ready()
		for i := range 300 {
			c.Broker.Produce("in", strings.Repeat("k", 9000)+strconv.Itoa(i), []byte("x"))
		}
		c.Deploy(c.Job("job", "v1", 2, "t/failing"))
		wait(t, c, "dead", 300)
		time.Sleep(time.Second) // of the bubble's clock
		c.Broker.Produce("in", "k", []byte("x"))
		wait(t, c, "dead", 301)
		c.Stop()
		lines := strings.SplitAfter(log.String(), "\n")
		letters := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.Contains(line, `msg="dead letter"`) })
		if len(letters) != 11 || !strings.Contains(log.String(), "messages=290") || log.Len() > 1000*len(lines) {
			t.Errorf("%d letters in %d lines of %d bytes", len(letters), len(lines), log.Len())
		}
	})
}

func TestAHotAddressThatFailsHoldsTheIngressBack(t *testing.T) {
	c := start(t, runtimetest.Module{
		{Type: "t/failing", Run: func(*runtimetest.Call) error { return errors.New("not yet") }},
		{Type: "t/other", Run: func(c *runtimetest.Call) error { c.Reply(nil); return nil }},
	})
	job := c.Job("job", "v1", 1, "t/failing")
	job.Modules[0].Retry = functions.Retry{Attempts: 3, Backoff: time.Hour, MaxBackoff: time.Hour}
	c.Deploy(job)
	const parked = 32 // MiB, which with what else is kept of a record is above the limit
	taken := func() uint64 {
		view, err := c.Jobs.Job(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		return view.In
	}
	for range parked + 1 { // the last one may be in the same fetch
		c.Broker.Produce("in", "hot", make([]byte, 1<<20))
	}
	for taken() < parked {
	}
	c.Call("t/other", "ann", "") // by its commit everything taken is parked
	before := taken()
	c.Broker.Produce("in", "hot", nil)
	c.Broker.Produce("in", "cold", []byte("1"))
	c.Call("t/other", "ann", "")
	if in := taken(); in != before {
		t.Fatalf("%d records are taken, and %d before", in, before)
	}
}

func TestCallsAreTurnedAwayWhileMuchOutputWaits(t *testing.T) {
	turnedAway(t, func(c *runtimetest.Call) { c.Put("out", c.Key, make([]byte, 900<<10)) })
}

func TestCallsAreTurnedAwayWhileManyAnswersWait(t *testing.T) {
	turnedAway(t, func(c *runtimetest.Call) {
		c.Put("out", c.Key, nil) // which keeps epochs waiting
		c.Reply(make([]byte, 900<<10))
	})
}

func turnedAway(t *testing.T, does func(*runtimetest.Call)) {
	ran := make(chan struct{}, 1)
	c := start(t, runtimetest.Module{{Type: "t/wide", Run: func(c *runtimetest.Call) error {
		does(c)
		select {
		case ran <- struct{}{}:
		default: // a call that is run again
		}
		return nil
	}}})
	c.Deploy(c.Job("job", "v1", 1))
	gate := make(chan struct{})
	c.Broker.Publish = func(string, uint64) error { <-gate; return nil }
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer func() { cancel(); close(gate); callers.Wait() }()
	for i := range 200 { // whose callers wait for output that is not published
		turnedAway := make(chan struct{})
		callers.Go(func() {
			a, err := c.Tasks.Dispatch(ctx, &router.Call{Namespace: "default", Type: "t/wide", Key: []byte("k")})
			if err == nil && a.Status == 503 {
				close(turnedAway)
			}
		})
		select {
		case <-ran:
		case <-turnedAway:
			if i < 32 {
				t.Fatalf("turned away after %d MiB", i)
			}
			return
		}
	}
	t.Fatal("200 MB of output wait, and calls are taken")
}
