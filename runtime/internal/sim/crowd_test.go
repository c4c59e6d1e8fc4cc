package sim_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

const (
	// crowdShare is the number of seeds for which one crowd is run.
	crowdShare = 50
	// commitBound is the virtual time within which work must be committed and published, from when it
	// is due, or from the end of a crash or of its own broker's outage. It is far below idleAfter.
	commitBound = 20 * time.Second
	// crowdTime is how long work arrives. The outage outlasts a TaskManager's memory of a failed check.
	crowdTime, outageTime = 110 * time.Second, 90 * time.Second
	crowdStep             = 100 * time.Millisecond
	timerDelay            = 8 * time.Second
	flakyBroker           = "flaky"
)

// crowd runs many jobs that scale to zero in a few slots. The seed draws the jobs, their calls,
// records and timers, a broker's outage, crashes and the latency of the storage. Unlike in sim.Run, Go
// chooses the order of goroutines within one instant.
type crowd struct {
	*runtimetest.Cluster
	t      *testing.T
	random *rand.Rand
	jobs   []*functions.Job

	down      atomic.Bool // flakyBroker does not respond
	manager   atomic.Pointer[jobmanager.Manager]
	clients   sync.WaitGroup
	pending   map[string]work // by ID
	issued    int
	restarted time.Time
	recovered time.Time
	slowest   time.Duration
}

type work struct {
	job *functions.Job
	due time.Time
}

func TestNothingWaitsLongForSlotsInACrowdOfJobs(t *testing.T) {
	if *seedFlag != 0 {
		return
	}
	for seed := range seeds {
		if seed >= *fromFlag+max(1, *seedsFlag/crowdShare) {
			break
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { newCrowd(t, seed).run() }) })
	}
}

func newCrowd(t *testing.T, seed uint64) *crowd {
	c := &crowd{t: t, random: rand.New(rand.NewPCG(seed, 0)), pending: map[string]work{}}
	names := make([]string, 12+c.random.IntN(12))
	for i := range names {
		names[i] = fmt.Sprint("job", i)
	}
	c.Cluster = runtimetest.New(t, runtimetest.NewBroker(2, append(names, "out", "dead")...))
	c.Log, c.Piped, c.Processes = io.Discard, true, 1+int(seed%2)
	slots := (3 + c.random.IntN(2)) / c.Processes
	c.Configure = func(config *taskmanager.Config) { c.configure(config, max(slots, 2)) }
	latency := time.Duration(c.random.IntN(3)) * time.Millisecond
	c.Fault(func(string, string) error { time.Sleep(latency); return nil })
	for i, name := range names {
		c.Modules[name] = runtimetest.Module{{Type: "t/" + name, States: []string{"n"}, Run: countWork}}
		job := c.Job(name, name, 1+c.random.IntN(4)/3, "t/"+name)
		job.Namespace, job.Autoscale = []string{"a", "b", "limited"}[i%3], &functions.Autoscale{Max: job.Parallelism, IdleAfter: time.Hour, CoolDown: time.Hour}
		job.Ingresses[0].Topics[0].Topic = name
		if i%3 == 1 { // a job in an outage keeps its own namespace's quota
			job.Ingresses[0].Cluster.Address, job.Egresses[0].Cluster.Address = flakyBroker, flakyBroker
		}
		c.jobs = append(c.jobs, job)
	}
	return c
}

// countWork publishes the ID of each piece of work, now or from a timer.
func countWork(c *runtimetest.Call) error {
	if id, later := strings.CutPrefix(string(c.Value), "later "); later {
		c.SendLater(c.Function, c.Key, []byte(id), timerDelay.Milliseconds(), id)
		return nil
	}
	c.SetInt(0, c.Int(0)+1)
	c.Put("out", c.Function+"/"+c.Key+"/"+strconv.FormatInt(c.Int(0), 10), c.Value)
	return nil
}

func (c *crowd) configure(config *taskmanager.Config, slots int) {
	config.Slots = slots
	config.Watch = func(ctx context.Context, to functions.Cluster, report func(error)) {
		hosthealth.Poll(func(context.Context) error {
			if to.Address == flakyBroker && c.down.Load() {
				return errors.New("connection refused")
			}
			return nil
		})(ctx, report)
	}
	config.Egress = func(r *taskmanager.EgressRequest) (router.Egress, error) {
		egress, err := c.Broker.Egress(r)
		if r.Cluster.Address == flakyBroker {
			egress = flakyEgress{egress, &c.down}
		}
		return egress, err
	}
}

// flakyEgress has lanes that wait while their broker is down.
type flakyEgress struct {
	router.Egress
	down *atomic.Bool
}

func (flakyEgress) Adopt(router.Lane) bool { return false }

func (e flakyEgress) Lane(id string) (router.Lane, error) {
	lane, err := e.Egress.Lane(id)
	return flakyLane{lane, e.down}, err
}

type flakyLane struct {
	router.Lane
	down *atomic.Bool
}

func (l flakyLane) await(ctx context.Context) error {
	for l.down.Load() && backoff.Sleep(ctx, 5*crowdStep) {
	}
	return ctx.Err()
}

func (l flakyLane) Recover(ctx context.Context, known bool, last uint64, cookie []byte, pending []router.Pending) error {
	if err := l.await(ctx); err != nil {
		return err
	}
	return l.Lane.Recover(ctx, known, last, cookie, pending)
}

func (l flakyLane) Publish(ctx context.Context, number uint64, outbox [][]byte) error {
	if err := l.await(ctx); err != nil {
		return err
	}
	return l.Lane.Publish(ctx, number, outbox)
}

func (c *crowd) start() {
	c.Start()
	c.AwaitTaskManagers()
	c.manager.Store(c.Jobs)
	c.restarted = time.Now()
}

func (c *crowd) run() {
	c.start()
	if _, err := c.Jobs.SetQuota(c.t.Context(), "limited", functions.Quota{Slots: 2}); err != nil {
		c.t.Fatal(err)
	}
	for _, job := range c.jobs {
		c.Deploy(job)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	defer c.clients.Wait()
	defer cancel()
	began, outage := time.Now(), time.Duration(c.random.Int64N(int64(crowdTime-outageTime)))
	for len(c.pending) > 0 || time.Since(began) < crowdTime {
		time.Sleep(crowdStep)
		age := time.Since(began)
		if c.down.Swap(age > outage && age < outage+outageTime) {
			c.recovered = time.Now()
		}
		if age < crowdTime && c.random.IntN(8) == 0 {
			c.issue(ctx)
		}
		if age < crowdTime && c.random.IntN(1000) == 0 {
			c.Crash()
			c.start()
		}
		c.checkBound()
	}
	c.checkCounts()
	c.t.Logf("%d jobs, %d pieces of work; the slowest took %v", len(c.jobs), c.issued, c.slowest)
}

// issue gives a job a record, a call, or a record that sets a timer.
func (c *crowd) issue(ctx context.Context) {
	c.issued++
	job, id, key := c.jobs[c.random.IntN(len(c.jobs))], strconv.Itoa(c.issued), strconv.Itoa(c.random.IntN(3))
	c.pending[id] = work{job, time.Now()}
	switch c.random.IntN(5) {
	case 0:
		c.pending[id] = work{job, time.Now().Add(timerDelay)}
		c.Broker.Produce(job.Name, key, []byte("later "+id))
	case 1, 2:
		c.Broker.Produce(job.Name, key, []byte(id))
	default:
		c.clients.Go(func() {
			call := router.Call{Namespace: job.Namespace, Type: "t/" + job.Name, Key: []byte(key), Body: []byte(id), Idempotency: id}
			for !c.call(ctx, call) && backoff.Sleep(ctx, time.Second) {
			}
		})
	}
}

func (c *crowd) call(ctx context.Context, call router.Call) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	answer, err := c.manager.Load().Call(ctx, &call)
	return err == nil && answer.Problem == nil
}

func (c *crowd) checkBound() {
	if c.Broker.Count("out") > c.issued-len(c.pending) {
		for _, r := range c.Broker.Records("out") {
			delete(c.pending, string(r.Value))
		}
	}
	for id, w := range c.pending {
		waited := min(time.Since(w.due), time.Since(c.restarted))
		if w.job.Egresses[0].Cluster.Address == flakyBroker {
			waited = min(waited, time.Since(c.recovered))
		}
		c.slowest = max(c.slowest, waited)
		if waited > commitBound {
			view, _ := c.Jobs.Job(c.t.Context(), w.job.Name)
			c.t.Fatalf("work %s has waited %v for %s with %d tasks, which is %s: %s", id, waited, w.job.Name, view.Parallelism, view.State, view.Stalled)
		}
	}
}

// checkCounts checks that each piece of work ran once, and that no job lost state while it had no slots.
func (c *crowd) checkCounts() {
	time.Sleep(commitBound)
	counts := map[string]bool{}
	for _, r := range c.Broker.Records("out") {
		counts[string(r.Key)] = true
	}
	if n := c.Broker.Count("out"); n != c.issued || len(counts) != n {
		c.t.Errorf("%d pieces of work made %d records with %d different counts", c.issued, n, len(counts))
	}
}
