package integration_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// shards is how many a pager has.
const shards = 5

// pagedService is a service without offsets: who has the token of a page of a shard gets that, and the token of the next. Tokens are no UTF-8.
type pagedService struct {
	mu    sync.Mutex // guards what follows
	there int        // of each shard
	ready []chan struct{}
	given [][]router.State // to the tasks that have begun, in the order of the shards
	token string           // what each page adds to it
}

func (p *pagedService) add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.there += n
	for _, ready := range p.ready {
		select {
		case ready <- struct{}{}:
		default:
		}
	}
}

// began returns what tasks were given since it was last called.
func (p *pagedService) began() (given [][]router.State) {
	p.mu.Lock()
	defer p.mu.Unlock()
	given, p.given = p.given, nil
	return given
}

// open deals the shards out.
func (p *pagedService) open(r *taskmanager.IngressRequest) (router.Ingress, error) {
	in, all := &pager{pagedService: p, ready: make(chan struct{}, 1)}, make([]router.State, shards)
	for _, known := range r.Positions {
		all[known.ID] += known.State // so that one which two tasks have kept shows
	}
	for shard := r.Task; shard < shards; shard += r.Tasks {
		in.start = append(in.start, router.Position{Partition: router.Partition{Ingress: r.Spec.ID, Topic: "in", ID: int32(shard)}, State: all[shard]})
	}
	in.next = slices.Clone(in.start)
	in.ready <- struct{}{}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ready, p.given = append(p.ready, in.ready), append(p.given, all)
	return in, nil
}

// pager is an ingress that knows where it stands by its State alone.
type pager struct {
	*pagedService
	start, next []router.Position
	ready       chan struct{}
}

func (p *pager) Run(ctx context.Context) error        { <-ctx.Done(); return nil }
func (p *pager) Ready() <-chan struct{}               { return p.ready }
func (p *pager) Positions() ([]router.Position, bool) { return p.start, true }
func (p *pager) Done() bool                           { return false }
func (p *pager) Committed([]router.Position)          {}

func (p *pager) Poll(int) *router.Fetch {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.next {
		at := &p.next[i]
		if page := strings.Count(string(at.State), p.token); page < p.there {
			at.State += router.State(p.token)
			record := router.Record{Key: fmt.Append(nil, at.ID, "/", page), Value: []byte("1")}
			return &router.Fetch{Partition: at.Partition, Records: []router.Record{record}, Next: *at}
		}
	}
	return nil
}

func startPaging(t *testing.T, service *pagedService) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
	c.Modules["v1"] = counter
	c.Configure = func(config *taskmanager.Config) { config.Ingress = service.open }
	c.Start()
	c.Ready()
	c.Deploy(c.Job("job", "v1", 2, "t/counter"))
	return c
}

func TestTheStateOfAnIngressIsGivenToAllTasksAndKeptByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 10
		service := &pagedService{token: "\xff\x00"}
		c := startPaging(t, service)
		steps := []struct {
			tasks int
			do    func()
		}{
			{3, func() { scale(t, c, 3) }},
			{3, func() { c.Crash(); c.Start(); running(t, c, "job") }},
			{7, func() { scale(t, c, 7) }},
			{2, func() { moved(t, c, c.Job("job", "v1", 2, "t/counter"), "kept") }},
			{1, func() { scale(t, c, 1) }},
		}
		for i, step := range steps {
			service.add(each)
			step.do() // while pages are read
			wait(t, c, "out", (i+1)*each*shards)
			service.began()
			c.Crash()
			c.Start()
			running(t, c, "job")
			want := slices.Repeat([]router.State{router.State(strings.Repeat(service.token, (i+1)*each))}, shards)
			if given := service.began(); !slices.EqualFunc(given, slices.Repeat([][]router.State{want}, step.tasks), slices.Equal) {
				t.Fatalf("step %d: tasks begin with %q, want %d with %q", i, given, step.tasks, want)
			}
		}
		time.Sleep(quiet)
		for _, r := range c.Broker.Records("out") {
			if string(r.Value) != "1" {
				t.Errorf("page %s was read %s times", r.Key, r.Value)
			}
		}
	})
}

func TestNoCheckpointHasTooMuchStateOfAnIngress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := &pagedService{token: strings.Repeat("t", router.MaxStateBytes)}
		c := startPaging(t, service)
		service.add(1)
		wait(t, c, "out", shards)
		service.add(1)
		time.Sleep(quiet)
		if n := c.Broker.Count("out"); n != shards {
			t.Errorf("%d records are out, want %d", n, shards)
		}
		if events := fmt.Sprint(eventsOf(t, c.Jobs)); !strings.Contains(events, "ingress in keeps 131072 bytes of state") {
			t.Errorf("events do not tell why: %s", events)
		}
	})
}
