package sim

import (
	"io"
	"slices"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/history"
	"github.com/weir-run/weir/internal/testenv/workload"
)

const (
	// roundTime is the virtual time of a round. A held operation waits for 2 rounds on average.
	roundTime = 10 * time.Millisecond
	// inputRounds is the number of rounds between batches of input. Each task gets one record per
	// scaleInterval on average.
	inputRounds   = 10
	scaleInterval = time.Second
	// phaseTime bounds the virtual time that a cluster may take to reach a goal.
	phaseTime = 2 * time.Minute
)

// Scale describes a run of one wide job, in which each TaskManager is a process.
type Scale struct {
	TaskManagers, Tasks int
	Checkpoints         int       // length of the measured phase
	Log                 io.Writer // optional
}

// ScaleResult is the outcome of RunScale.
type ScaleResult struct {
	*Result
	Steady     Traffic // of Scale.Checkpoints checkpoints without faults
	SteadyTime time.Duration
	Files      int // the most that a manifest of that phase named

	Recovery     Traffic // from the loss of a TaskManager to the next attempt's first checkpoint
	RecoveryTime time.Duration
}

// cluster drives a world in rounds. Choosing single steps among thousands of lanes, with all
// checks after each, would take hours.
type cluster struct {
	*world
	rounds  int
	feeding bool
}

// RunScale measures the traffic of a wide job, injects faults, and applies the checks of Run. Call
// it in a bubble of testing/synctest.
func RunScale(seed uint64, s Scale) *ScaleResult {
	p := plan{
		taskManagers: s.TaskManagers, parallelism: s.Tasks, keyGroups: functions.DefaultKeyGroups, partitions: MaxPartitions,
		sources: 4 * s.Tasks, interval: scaleInterval, poll: 8, attempts: 1, gated: true,
		times: timesOf("losses", "takeovers"), powerOff: 100,
	}
	for p.keyGroups < 2*s.Tasks {
		p.keyGroups *= 2
	}
	c := &cluster{world: newWorld(Options{Log: s.Log}, p, stream(seed, "schedule")), feeding: true}
	c.logs.topics[workload.Inputs], c.byPart = make([][]Record, s.Tasks), make([][]history.Input, s.Tasks)
	c.meter = &meter{traffic: Traffic{}}
	c.begin()
	c.scheduler.settle()
	c.deploy(s.Tasks, 1)
	c.commit("the deployment", 3)
	result := c.measure(s.Checkpoints)
	c.injectFaults()
	c.finish()
	result.Result = c.result(seed)
	c.close()
	return result
}

func (c *cluster) measure(checkpoints int) *ScaleResult {
	r, began := &ScaleResult{}, time.Now()
	c.meter.take()
	for range checkpoints {
		if c.commit("steady load", 1); c.violated() {
			return r
		}
		r.Files = max(r.Files, len(c.manifests.latest.Files()))
	}
	r.Steady, r.SteadyTime, began = c.meter.take(), time.Since(began), time.Now()
	c.restartBy("the loss of a TaskManager", func() { c.lose(c.front.Load()) })
	r.Recovery, r.RecoveryTime = c.meter.take(), time.Since(began)
	return r
}

// injectFaults causes each kind of fault while barriers are in flight and clients wait.
func (c *cluster) injectFaults() {
	c.plan.brokerFaults = 20
	for _, fault := range []func(){
		func() { c.succeed(c.front.Load(), false); c.commit("a new JobManager", 2) },
		func() {
			c.plan.storageFaults = 300
			c.wait(scaleInterval / 4)
			c.plan.storageFaults = 0
			c.commit("storage errors", 1)
		},
		func() { c.restartBy("a loss during a checkpoint", func() { c.lose(c.front.Load()) }) },
		func() { c.restartBy("a rescale", func() { c.deploy(c.plan.parallelism*9/10, 1) }) },
		func() { c.restartBy("a power failure", c.kill) },
	} {
		c.request()
		c.meter.take()
		c.await("the next barrier", func() bool { return c.meter.take()["frame/barrier"].Count > 0 })
		c.wait(time.Duration(c.random.IntN(8)) * roundTime)
		if !c.violated() {
			fault()
		}
	}
}

// finish waits for all output, stops the job and checks its history.
func (c *cluster) finish() {
	c.feeding, c.calm = false, true
	c.await("the remaining output", c.complete)
	stopped := false
	c.stop(&stopped)
	if c.await("the final checkpoint", c.idle); !stopped {
		c.liveness("stopping")
	}
	if !c.violated() {
		c.scheduler.over.Store(true) // the checks read through the JobManager, and must not be held
		c.judge()
	}
}

// restartBy causes a restart, and waits for the next attempt's first checkpoint.
func (c *cluster) restartBy(what string, cause func()) {
	attempt := c.manifests.latest.Attempt
	cause()
	c.await(what, func() bool { return c.manifests.latest.Attempt > attempt && c.manifests.latest.Epoch })
}

func (c *cluster) commit(what string, checkpoints int) {
	goal := c.epochs + checkpoints
	c.await(what, func() bool { return c.epochs >= goal })
}

func (c *cluster) wait(d time.Duration) {
	for range d / roundTime {
		c.round()
	}
}

// await runs rounds until done returns true or a check fails.
func (c *cluster) await(what string, done func() bool) {
	for deadline := time.Now().Add(phaseTime); !c.violated() && !done(); c.round() {
		if time.Now().After(deadline) {
			c.violate("liveness", "%s: no result within %v", what, phaseTime)
		}
	}
}

// round picks half of the lanes, and releases what they hold, one step at a time in random order.
func (c *cluster) round() {
	if c.rounds++; c.feeding && c.rounds%inputRounds == 0 {
		c.feed()
	}
	s := c.scheduler
	var picked [][]*pending
	s.names = slices.DeleteFunc(s.names, func(name string) bool {
		if c.random.IntN(2) == 0 {
			return false
		}
		picked = append(picked, s.lanes[name])
		delete(s.lanes, name)
		return true
	})
	for len(picked) > 0 {
		at, last := c.random.IntN(len(picked)), len(picked)-1
		next := picked[at][0]
		if picked[at] = picked[at][1:]; len(picked[at]) == 0 {
			picked[at], picked = picked[last], picked[:last]
		}
		c.release(next)
		synctest.Wait()
		c.disk.look()
	}
	time.Sleep(roundTime)
	s.settle()
	c.look()
}

// feed produces a batch of input, and wakes the ingresses once instead of for every record.
func (c *cluster) feed() {
	synctest.Wait()
	readers := c.logs.swapReaders(nil)
	for range max(c.plan.parallelism*inputRounds/int(scaleInterval/roundTime), 1) {
		c.produceInput()
	}
	c.logs.swapReaders(readers)
	for _, r := range readers {
		r.signal()
	}
	synctest.Wait()
}
