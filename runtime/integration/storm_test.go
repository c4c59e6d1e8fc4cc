package integration_test

import (
	"context"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	stormWidth, stormHops = 4, 7
	stormEnds             = 1 << (2 * stormHops) // messages of the last hop
	stormBytes            = 2 << 10              // of a message: 32 MiB in the last hop
)

// storm is two functions that answer a message with several to one another, and what it knows of those that have not run. A key is the
// way that its message has come, a digit for each hop.
type storm struct {
	waiting  atomic.Int64    // bytes
	own      [2]atomic.Int64 // of these, what a task has sent itself, and so has in its mailbox
	onDisk   atomic.Int64
	inMemory peak // of what waits
	spilled  peak // of what is on disk
	fetched  peak // of a task's own, when it takes records
	rises    func()
}

// peak is the highest value that was noted.
type peak struct{ atomic.Int64 }

func (p *peak) note(v int64) {
	for known := p.Load(); v > known && !p.CompareAndSwap(known, v); known = p.Load() {
	}
}

func (s *storm) module() runtimetest.Module {
	to := func(other string) func(*runtimetest.Call) error {
		return func(c *runtimetest.Call) error { s.run(c, other); return nil }
	}
	return runtimetest.Module{{Type: "t/source", Run: to("t/back")}, {Type: "t/back", Run: to("t/source")}}
}

func (s *storm) run(c *runtimetest.Call, other string) {
	way, ours := strings.CutPrefix(c.Key, "storm")
	if ours && way != "" {
		s.count(c.Key, -stormBytes)
	}
	if !ours || len(way) == stormHops {
		c.Put("out", c.Key, nil)
		return
	}
	for i := range stormWidth {
		c.Send(other, c.Key+strconv.Itoa(i), make([]byte, stormBytes))
		s.count(c.Key+strconv.Itoa(i), stormBytes)
	}
}

// count enters a message that is sent, or takes out one that runs.
func (s *storm) count(key string, bytes int64) {
	s.inMemory.note(s.waiting.Add(bytes) - s.onDisk.Load())
	if task := taskOf(key, 2); task == taskOf(key[:len(key)-1], 2) && s.own[task].Add(bytes) > 1<<20 {
		s.rises()
	}
}

// stormStorage counts what is in segments that were not read again.
type stormStorage struct {
	checkpoint.Storage
	*storm
}

func (s stormStorage) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if err := s.Storage.Create(ctx, name, write); err != nil || !strings.Contains(name, "/spill/") {
		return err
	}
	file, err := s.Storage.Open(ctx, name)
	if err != nil {
		return err
	}
	s.spilled.note(s.onDisk.Add(file.Size()))
	return file.Close()
}

func (s stormStorage) Open(ctx context.Context, name string) (checkpoint.File, error) {
	file, err := s.Storage.Open(ctx, name)
	if err == nil && strings.Contains(name, "/spill/") {
		s.onDisk.Add(-file.Size())
	}
	return file, err
}

// stormIngress notes what waits in its task when that takes records.
type stormIngress struct {
	router.Ingress
	*storm
	task int
}

func (i stormIngress) Poll(limit int) *router.Fetch {
	fetch := i.Ingress.Poll(limit)
	if fetch != nil {
		i.fetched.note(i.own[i.task].Load())
	}
	return fetch
}

func TestAStormThroughACycleOfFunctionsInTwoTaskManagersHoldsRecordsBackAndFillsNoMemory(t *testing.T) {
	const records = 17
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	s := &storm{rises: sync.OnceFunc(func() { feed(c, 0, records) })}
	c.Modules["v1"], c.Processes = s.module(), 2
	c.Configure = func(config *taskmanager.Config) {
		config.Slots, config.Spill.Memory, config.Storage = 1, 256<<10, stormStorage{c.Storage, s}
		config.Ingress = func(r *taskmanager.IngressRequest) (router.Ingress, error) {
			ingress, err := c.Broker.Ingress(r)
			return stormIngress{ingress, s, r.Task}, err
		}
	}
	c.Start()
	c.Ready()
	c.Deploy(fastJob(c, 2))
	c.Broker.Produce("in", "storm", []byte("go"))
	waitCount(t, c, stormEnds+records)
	if view, err := c.Jobs.Stop(t.Context(), "job"); err != nil || view.Attempt != 1 {
		t.Errorf("%+v, %v", view, err)
	}
	keys := map[string]bool{}
	for _, r := range c.Broker.Records("out") {
		keys[string(r.Key)] = true
	}
	if out := c.Broker.Count("out"); out != stormEnds+records || len(keys) != out {
		t.Errorf("%d records of %d keys came out, want %d", out, len(keys), stormEnds+records)
	}
	// A task has four times Spill.Memory, the effects of a batch, and a window on its way: less than 3 MiB. It takes records below 256 KiB.
	if s.spilled.Load() < 4<<20 || s.inMemory.Load() > 6<<20 || s.fetched.Load() > 256<<10 {
		t.Errorf("at most %d bytes were on disk, %d in memory, and %d in a mailbox whose task took records", s.spilled.Load(), s.inMemory.Load(), s.fetched.Load())
	}
}
