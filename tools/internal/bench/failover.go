package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/etcdserver"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	// failovers is how often each kind of process is killed.
	failovers = 10
	// betweenFailovers lets the dead come back, and what was held up be worked off.
	betweenFailovers = 10 * time.Second
	// failoverRate is a load that leaves the machine idle most of the time: four processes and a broker share it.
	failoverRate = 2_000
	// etcdMembers is the fewest of which one may be lost.
	etcdMembers = 3
)

// startCluster starts a cluster with the size and election in config.
func (b *bench) startCluster(ctx context.Context, name string, config binary.ClusterConfig) (*binary.Cluster, error) {
	config.Path, config.Dir, config.Kafka = b.weir, b.data(name), b.kafka
	return binary.StartCluster(ctx, config)
}

// failover kills the JobManager that leads, and then TaskManagers, under load, and takes the silence of the output that follows. With -large
// the tasks have a gigabyte of state.
func (b *bench) failover(ctx context.Context) error {
	j := job{name: "failover-taskmanager", parallelism: 3, interval: "auto", delivery: "exactly-once", kafka: true}
	elections := []string{"file", "kafka", "etcd"}
	if b.large {
		j.function, elections = "keep", elections[:1]
	}
	const output = " to the first committed record of later input, "
	for _, election := range elections {
		led := j
		led.name = "failover-" + election
		found, err := b.failovers(ctx, led, election, binary.JobManager)
		if err != nil {
			return fmt.Errorf("jobmanager by %s: %w", election, err)
		}
		b.add("failover: restarts of tasks after kills of JobManagers that lead by "+election, float64(found.restarts), "", "<= 0")
		b.addTimes("failover: kill -9 of the JobManager that leads by "+election+output, found.silences, "<= 5")
	}
	found, err := b.failovers(ctx, j, "file", binary.TaskManager)
	if err != nil {
		return fmt.Errorf("taskmanager: %w", err)
	}
	b.addTimes("failover: kill -9 of a TaskManager to all tasks running, ", found.running, "<= 3")
	b.addTimes("failover: kill -9 of a TaskManager"+output, found.silences, "<= 5")
	return nil
}

// addTimes adds the median and the longest, which of so few stands for the 99th percentile.
func (b *bench) addTimes(name string, times []time.Duration, target string) {
	slices.Sort(times)
	b.add(name+"p50", times[len(times)/2].Seconds(), "s", "")
	b.add(name+fmt.Sprintf("longest of %d", len(times)), times[len(times)-1].Seconds(), "s", target)
}

// failedOver is what has followed kills.
type failedOver struct {
	silences []time.Duration // from each to output of later input
	running  []time.Duration // from each of a TaskManager until all tasks ran
	restarts uint64          // attempts of the job
}

// failovers kills processes of one kind, one after the other, and starts each again.
func (b *bench) failovers(ctx context.Context, j job, election string, role binary.Role) (_ *failedOver, err error) {
	k, err := dialWith(b.kafka, 0)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	for _, topic := range []string{j.in(), j.out()} {
		if err := k.recreate(ctx, topic); err != nil {
			return nil, err
		}
	}
	switch election {
	case "file":
		election = "file:" + filepath.Join(b.dir, j.name+".lock")
	case "etcd":
		dir := filepath.Join(b.dir, j.name+".etcd")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, err
		}
		var etcd *etcdserver.Cluster
		if etcd, err = etcdserver.Start(ctx, dir, etcdMembers, nil); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, etcd.Stop()) }()
		election = "etcd://" + strings.Join(etcd.Addresses(), ",")
	}
	machine.Quiet(ctx)
	// The job's 3 tasks need 2 TaskManagers, so any one process may die.
	c, err := b.startCluster(ctx, j.name, binary.ClusterConfig{JobManagers: 2, Election: election, TaskManagers: 3, Slots: 2})
	defer func() { err = errors.Join(err, c.Close()) }()
	if err != nil {
		return nil, err
	}
	leads, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	if err := b.deploy(ctx, leads, j); err != nil {
		return nil, err
	}
	d := demand{rate: failoverRate, warm: 10 * time.Second, measured: 2 * failovers * betweenFailovers, next: uniform(b.keys)}
	var pairs []uint64
	if b.large {
		if pairs, err = b.fill(ctx, leads, k, j, b.held, keyDigits); err != nil {
			return nil, err
		}
		d.next = uniform(b.held)
	}
	before, err := attempt(ctx, leads, j)
	if err != nil {
		return nil, err
	}
	var killed []time.Time
	found, err := newLoad(d, leads, k, j.in(), j.out()).run(ctx, func(ctx context.Context, _ *load) error {
		killed, err = killInTurn(ctx, c, role)
		return err
	})
	if err != nil {
		return nil, err
	}
	over, err := followed(ctx, c, j, role, killed, found)
	if err != nil {
		return nil, err
	}
	over.restarts -= before
	return over, exact(append(pairs, found.pairs...), true)
}

// followed finds what has followed kills, in the output and in the job's events.
func followed(ctx context.Context, c *binary.Cluster, j job, role binary.Role, killed []time.Time, output *timing) (*failedOver, error) {
	leads, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	over := &failedOver{}
	if over.restarts, err = attempt(ctx, leads, j); err != nil {
		return nil, err
	}
	for _, at := range killed {
		silence := output.after(at)
		if silence == 0 {
			return nil, fmt.Errorf("no silence follows the kill at %v", at)
		}
		over.silences = append(over.silences, silence)
	}
	if role == binary.JobManager {
		return over, nil
	}
	var events []jobmanager.Event
	if err := leads.Get(ctx, "/v1/jobs/"+j.name+"/events", &events); err != nil {
		return nil, err
	}
	over.running, err = untilRunning(killed, events)
	return over, err
}

// untilRunning is how long after each kill all tasks ran for good: an attempt that fails before the next kill does not count. The
// JobManager has the clock of this process.
func untilRunning(killed []time.Time, events []jobmanager.Event) ([]time.Duration, error) {
	took := make([]time.Duration, len(killed))
	for i := range events {
		if events[i].Kind == "moving" && events[i].Time.After(killed[len(killed)-1]) { // to the one that came back last
			break
		}
		for _, change := range events[i].Tasks {
			next, _ := slices.BinarySearchFunc(killed, change.Time, time.Time.Compare)
			if next > 0 && change.State == jobmanager.TaskRunning {
				took[next-1] = change.Time.Sub(killed[next-1])
			}
		}
	}
	if at := slices.Index(took, 0); at >= 0 {
		return nil, fmt.Errorf("no tasks begin to run behind the kill at %v", killed[at])
	}
	return took, nil
}

// killInTurn kills processes of one kind and starts each again, and tells when it has killed them.
func killInTurn(ctx context.Context, c *binary.Cluster, role binary.Role) (killed []time.Time, err error) {
	for n := range failovers {
		dies := c.TaskManagers[n%len(c.TaskManagers)]
		if role == binary.JobManager {
			if dies, err = c.Leader(ctx); err != nil {
				return nil, err
			}
		}
		killed = append(killed, time.Now())
		if err := dies.Kill(); err != nil {
			return nil, err
		}
		pause(ctx, betweenFailovers/2) // nobody takes it for the one that comes back
		if err := dies.Restart(ctx); err != nil {
			return nil, err
		}
		pause(ctx, betweenFailovers/2)
	}
	return killed, nil
}

// attempt is the number of the job's.
func attempt(ctx context.Context, s *binary.Server, j job) (uint64, error) {
	var view jobmanager.JobView
	err := s.Get(ctx, "/v1/jobs/"+j.name, &view)
	return view.Attempt, err
}
