package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// copying spends so much fuel on each record, and writes it to the egress.
func copying(fuel int64) runtimetest.Module {
	return runtimetest.Module{{Type: "t/copy", Run: func(c *runtimetest.Call) error {
		c.Spend(fuel - 1)
		c.Put("out", c.Key, c.Value)
		return nil
	}}}
}

// tenants is a cluster with a job of each namespace, which both copy all records of "in" to a topic of their own.
func tenants(t *testing.T, fuel int64, names ...string) *runtimetest.Cluster {
	c := runtimetest.New(t, runtimetest.NewBroker(4, append([]string{"in", "dead"}, names...)...))
	c.Modules["v1"] = copying(fuel)
	c.Start()
	c.Ready()
	return c
}

func tenantJob(c *runtimetest.Cluster, namespace string, parallelism int) *functions.Job {
	job := c.Job(namespace, "v1", parallelism, "t/copy")
	job.Namespace = namespace
	job.Egresses[0].Topic, job.Egresses[0].Topics = namespace, []string{namespace}
	return job
}

func TestANamespaceThatIsOverItsFuelIsSlowedAndItsNeighbourIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost, perSecond, records, batch = 1000, 100, 1000, 64
		c := tenants(t, cost, "greedy", "neighbour")
		if _, err := c.Jobs.SetQuota(t.Context(), "greedy", functions.Quota{Fuel: cost * perSecond}); err != nil {
			t.Fatal(err)
		}
		for i := range records {
			c.Broker.Produce("in", "k"+strconv.Itoa(i), []byte(strconv.Itoa(i)))
		}
		began := time.Now()
		const tasks = 2
		c.Deploy(tenantJob(c, "greedy", tasks))
		c.Deploy(tenantJob(c, "neighbour", tasks))
		neighbour := time.Duration(0)
		for c.Broker.Count("greedy") < records {
			time.Sleep(100 * time.Millisecond) // of the bubble's clock
			job, err := c.Jobs.Job(t.Context(), "greedy")
			passed := time.Since(began)
			// What a second brings is there at the beginning, and as much may be owed for messages between tasks; then each may
			// have a batch of those and one of records under way.
			if most := uint64(cost * (perSecond*(passed.Seconds()+2) + 2*tasks*batch)); err != nil || job.Fuel > most {
				t.Fatalf("%d units after %v, want up to %d; %v", job.Fuel, passed, most, err)
			}
			if neighbour == 0 && c.Broker.Count("neighbour") == records {
				neighbour = passed
				if len(job.Held) != 1 || job.Held[0] != "fuel per second" {
					t.Errorf("held by %q", job.Held)
				}
				other, err := c.Jobs.Job(t.Context(), "neighbour")
				if err != nil || len(other.Held) != 0 {
					t.Errorf("the neighbour is held by %q, %v", other.Held, err)
				}
			}
		}
		greedy := time.Since(began)
		if neighbour == 0 || greedy < (records-2*tasks*batch)*time.Second/perSecond-2*time.Second || greedy > (records/perSecond+2)*time.Second {
			t.Errorf("the neighbour took %v, the greedy one %v", neighbour, greedy)
		}
		for _, topic := range []string{"greedy", "neighbour"} {
			once := map[string]int{}
			for _, r := range c.Broker.Records(topic) {
				once[string(r.Value)]++
			}
			if len(once) != records || c.Broker.Count(topic) != records {
				t.Errorf("%s: %d of %d records, %d in all", topic, len(once), records, c.Broker.Count(topic))
			}
		}
	})
}

func TestANamespaceThatIsOverItsBytesIsSlowed(t *testing.T) {
	const recordBytes, perSecond, records = 8, 100, 1000
	for held, quota := range map[string]functions.Quota{
		"ingress bytes per second": {In: recordBytes * perSecond},
		"egress bytes per second":  {Out: recordBytes * perSecond},
	} {
		t.Run(held, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := tenants(t, 1, "greedy")
				if _, err := c.Jobs.SetQuota(t.Context(), "greedy", quota); err != nil {
					t.Fatal(err)
				}
				for i := range records {
					c.Broker.Produce("in", fmt.Sprintf("k%03d", i), fmt.Appendf(nil, "v%03d", i))
				}
				began := time.Now()
				c.Deploy(tenantJob(c, "greedy", 2))
				seen := false
				for c.Broker.Count("greedy") < records {
					time.Sleep(100 * time.Millisecond) // of the bubble's clock
					job, err := c.Jobs.Job(t.Context(), "greedy")
					if err != nil {
						t.Fatal(err)
					}
					seen = seen || slices.Equal(job.Held, []string{held})
				}
				// Two seconds' worth may be ahead, and of each of the two tasks two batches of 64, as above.
				if took := time.Since(began); took < (records-4*64)*time.Second/perSecond-2*time.Second || took > (records/perSecond+2)*time.Second || !seen {
					t.Errorf("%d records of %d bytes took %v at %d a second; the job was held by its quota: %v", records, recordBytes, took, perSecond, seen)
				}
			})
		})
	}
}

// lazy is a module whose instances spend all their fuel to begin, and none of it in a call, which fails.
type lazy struct{ taskmanager.Module }

func (l lazy) NewInvoker(log func(int, []byte)) (taskmanager.Invoker, error) {
	i, err := l.Module.NewInvoker(log)
	return &lazyInvoker{Invoker: i, spent: 1_000_000}, err
}

type lazyInvoker struct {
	taskmanager.Invoker
	spent int64
}

func (l *lazyInvoker) Fuel() int64 { return l.spent }

func (l *lazyInvoker) Call([]byte, int64, uint64) ([]byte, error) {
	l.spent = 0
	return nil, errors.New("on purpose")
}

func TestWhatAnInstanceSpendsToBeginCountsForItsNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := runtimetest.New(t, runtimetest.NewBroker(4, "in", "out", "dead"))
		c.Modules["v1"] = counter
		c.Configure = func(config *taskmanager.Config) {
			load := config.Modules
			config.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
				module, err := load(ctx, m)
				return lazy{module}, err
			}
		}
		c.Start()
		c.Ready()
		if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{Fuel: 1000}); err != nil {
			t.Fatal(err)
		}
		c.Deploy(c.Job("job", "v1", 1))
		for _, want := range []int{500, 429} { // an instance takes the place of the one that has failed
			if got := c.Call("t/counter", "ann", "1"); got.Status != want {
				t.Errorf("%+v, want %d", got, want)
			}
			synctest.Wait()
		}
	})
}

func TestAJobThatItsNamespaceHasNoQuotaForIsRefused(t *testing.T) {
	nothing := func(*runtimetest.Call) error { return nil }
	c := start(t, runtimetest.Module{{Type: "t/a", Run: nothing}})
	c.Modules["v2"] = runtimetest.Module{{Type: "t/b", Run: nothing}, {Type: "t/c", Run: nothing}}
	job := func(name, digest string, parallelism int) *functions.Job {
		job := c.Job(name, digest, parallelism)
		job.Modules[0].Memory = 100
		return job
	}
	set := func(quota functions.Quota) jobmanager.QuotaView {
		view, err := c.Jobs.SetQuota(t.Context(), "default", quota)
		if err != nil || view.Limits != quota {
			t.Fatalf("%+v, %v", view, err)
		}
		return view
	}
	deploy := func(job *functions.Job) error {
		for _, dry := range []bool{true, false} {
			if _, err := c.Jobs.Deploy(t.Context(), job, jobmanager.DeployOptions{DryRun: dry}); err != nil {
				return err
			}
		}
		return nil
	}
	set(functions.Quota{Slots: 3})
	c.Deploy(job("one", "v1", 2))
	refused(t, deploy(job("two", "v2", 2)), "quota-exceeded", "namespace default may use 3 slots", "use 2, and job two would use 2")
	for quota, what := range map[functions.Quota]string{{Functions: 2}: "2 functions", {Modules: 1}: "1 modules", {Memory: 299}: "299 bytes of memory"} {
		set(quota)
		refused(t, deploy(job("two", "v2", 1)), "quota-exceeded", what, "nothing was changed")
	}
	if jobs, err := c.Jobs.Jobs(t.Context()); err != nil || len(jobs) != 1 {
		t.Fatalf("%+v, %v", jobs, err)
	}
	set(functions.Quota{Slots: 3, Functions: 3, Modules: 2, Memory: 300})
	c.Deploy(job("two", "v2", 1))

	view := set(functions.Quota{Slots: 1}) // what runs goes on
	if want := (functions.Quota{Slots: 3, Functions: 3, Modules: 2, Memory: 300, State: view.Used.State}); view.Used != want {
		t.Errorf("used: %+v, want %+v", view.Used, want)
	}
	if got := c.Call("t/a", "ann", ""); got.Status != 204 {
		t.Errorf("%+v", got)
	}
	scale := func(parallelism int) error {
		_, err := c.Jobs.Scale(t.Context(), "one", parallelism, jobmanager.DeployOptions{})
		return err
	}
	refused(t, scale(3), "quota-exceeded", "would use 3")
	if err := scale(1); err != nil { // less than before
		t.Fatal(err)
	}
	_, err := c.Jobs.Rollback(t.Context(), "one")
	refused(t, err, "quota-exceeded", "would use 2")
	if _, err := c.Jobs.Pause(t.Context(), "two"); err != nil {
		t.Fatal(err)
	}
	_, err = c.Jobs.Resume(t.Context(), "two")
	refused(t, err, "quota-exceeded", "stop another job")

	c.Crash()
	c.Start()
	running(t, c, "one")
	_, err = c.Jobs.Resume(t.Context(), "two")
	refused(t, err, "quota-exceeded", "stop another job")
	set(functions.Quota{})
	if view, err := c.Jobs.Resume(t.Context(), "two"); err != nil || view.State == jobmanager.Suspended {
		t.Errorf("%+v, %v", view, err)
	}
}

func TestAVersionThatIsBeingPreparedCountsForItsNamespaceAlsoWhenWhoAskedHasLeft(t *testing.T) {
	for what, grow := range map[string]func(context.Context, *jobmanager.Manager) error{
		"roll back": func(ctx context.Context, m *jobmanager.Manager) error { _, err := m.Rollback(ctx, "one"); return err },
		"scale": func(ctx context.Context, m *jobmanager.Manager) error {
			_, err := m.Scale(ctx, "one", 2, jobmanager.DeployOptions{})
			return err
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nothing := func(*runtimetest.Call) error { return nil }
				loaded := make(chan struct{})
				close(loaded)
				c := wired(t, runtimetest.Module{{Type: "t/a", Run: nothing}}, func(config *taskmanager.Config) {
					load := config.Modules
					config.Modules = func(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
						<-loaded
						return load(ctx, m)
					}
				})
				c.Modules["v2"] = runtimetest.Module{{Type: "t/b", Run: nothing}}
				if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{Slots: 3}); err != nil {
					t.Fatal(err)
				}
				c.Deploy(c.Job("one", "v1", 2))
				c.Deploy(c.Job("one", "v1", 1))
				synctest.Wait()
				loaded = make(chan struct{})
				defer close(loaded)
				ctx, leave := context.WithCancel(t.Context())
				go func() { _ = grow(ctx, c.Jobs) }()
				synctest.Wait()
				leave()
				synctest.Wait()
				_, err := c.Jobs.Scale(t.Context(), "one", 3, jobmanager.DeployOptions{})
				refused(t, err, "deploy-in-progress", "")
				_, err = c.Jobs.Deploy(t.Context(), c.Job("two", "v2", 2), jobmanager.DeployOptions{DryRun: true})
				refused(t, err, "quota-exceeded", "its other jobs use 2")
			})
		})
	}
}

func TestAQuotaHoldsTasksThatWereTakenOver(t *testing.T) {
	c := startProcesses(t, counter, 2)
	c.Deploy(c.Job("job", "v1", 2))
	c.Call("t/counter", "ann", "1")
	attempt := attemptOf(t, c, "job")
	c.Reconcile = reconcile
	c.EndJobManager()
	c.Lead()
	c.Ready()
	running(t, c, "job")
	if now := attemptOf(t, c, "job"); now != attempt {
		t.Fatalf("attempt %d was not taken over, %d runs", attempt, now)
	}
	if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{State: 1}); err != nil {
		t.Fatal(err)
	}
	for _, dispatch := range []router.Dispatch{c.Tasks.Dispatch, c.Others[0].Dispatch, c.Jobs.Call} {
		for status, key := 0, 0; status != 429; key++ { // only a new key makes the state grow
			got, err := dispatch(t.Context(), &router.Call{Namespace: "default", Type: "t/counter", Key: []byte(strconv.Itoa(key)), Body: []byte("1")})
			// Until its TaskManager has been told of the quota, and who is asked of where the job is.
			if err != nil || got.Status != 429 && got.Status != 200 && got.Status != 503 {
				t.Fatalf("%+v, %v", got, err)
			}
			status = got.Status
		}
	}
}

// keeping is a function that keeps what it is sent, under its key.
var keeping = runtimetest.Module{{Type: "t/keep", States: []string{"kept"}, Run: func(c *runtimetest.Call) error {
	c.Set(0, c.Value)
	c.Put("out", c.Key, c.Value)
	return nil
}}}

// While changes wait for their epoch, and for the disk behind it, they take memory too.
func TestChangesThatGoWithTheirEpochHoldNobodyForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, keeping)
		c.Deploy(c.Job("job", "v1", 1, "t/keep"))
		const records = 1200
		sent := 0
		produce := func(n int) {
			for i := range n {
				c.Broker.Produce("in", "k"+strconv.Itoa(i), make([]byte, 20<<10))
			}
			sent += n
			wait(t, c, "out", sent)
		}
		produce(records)
		time.Sleep(quiet) // what was written is released
		produce(1)
		job, err := c.Jobs.Job(t.Context(), "job")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{State: job.StateBytes * 5 / 4}); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			produce(records)
		}
	})
}

func TestANamespaceWithTooMuchStateTakesNoMoreUntilItsQuotaIsRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, keeping)
		c.Deploy(c.Job("job", "v1", 2, "t/keep"))
		const records = 50
		produce := func() {
			for i := range records {
				c.Broker.Produce("in", "k"+strconv.Itoa(i), make([]byte, 1000))
			}
		}
		set := func(bytes int64) {
			if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{State: bytes}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // every TaskManager has been told
		}
		produce()
		wait(t, c, "out", records) // and so they are in a checkpoint, which is when state is measured
		set(records)
		produce()
		synctest.Wait()
		if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.In != records || !slices.Equal(job.Held, []string{"state bytes"}) {
			t.Errorf("%d records taken, held by %q, %v", job.In, job.Held, err)
		}
		if got := c.Call("t/keep", "ann", "1"); got.Status != 429 || got.Problem.Type != "quota-used-up" {
			t.Errorf("a call: %+v", got)
		}
		edit(t, c, functions.TypeName{Namespace: "t", Name: "keep"}, "k0", jobmanager.StateEdit{Delete: true}) // which is the way out
		set(1 << 30)
		wait(t, c, "out", 2*records)
		if got := c.Call("t/keep", "ann", "1"); got.Status != 204 {
			t.Errorf("a call: %+v", got)
		}
	})
}

func TestANamespaceWhoseStateHasExpiredGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, runtimetest.Module{{
			Type: "t/keep", States: []string{"kept"}, Expires: map[string]*functions.Expiry{"kept": {After: functions.AfterWrite, Millis: 60_000}},
			Run: func(c *runtimetest.Call) error { c.Set(0, c.Value); return nil },
		}})
		c.Deploy(c.Job("job", "v1", 2, "t/keep"))
		const records = 20_000
		for i := range records {
			c.Broker.Produce("in", "k"+strconv.Itoa(i), make([]byte, 1000))
		}
		time.Sleep(quiet)
		if _, err := c.Jobs.SetQuota(t.Context(), "default", functions.Quota{State: 19 << 20}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.Broker.Produce("in", "late", []byte("1"))
		for _, want := range []uint64{records, records + 1} {
			time.Sleep(quiet)
			if job, err := c.Jobs.Job(t.Context(), "job"); err != nil || job.In != want {
				t.Errorf("%d records are taken, want %d; held by %q, %v", job.In, want, job.Held, err)
			}
			time.Sleep(10 * time.Minute)
		}
		c.Stop()
	})
}
