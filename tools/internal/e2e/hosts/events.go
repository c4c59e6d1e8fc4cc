package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/weir-run/weir/internal/testenv/child"
	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// Roles, which trial.hostsOf turns into hosts.
const (
	oneTaskManager  = "tm"
	peer            = "peer" // another TaskManager
	allTaskManagers = "tms"
	leader          = "leader"
	follower        = "standby"
	everyHost       = "all"
)

const (
	baseline = "tm/silent" // other pauses are compared with its pause
	calm     = "all/busy"
)

// matrix lists what each role depends on.
var matrix = []struct {
	role         string
	dependencies []string
}{
	{oneTaskManager, []string{storage, kafka, peer, leader, redis, postgres}},
	{leader, []string{storage, kafka, etcd, allTaskManagers, redis, postgres}},
	{follower, []string{storage, kafka, etcd, leader, allTaskManagers}},
	{everyHost, []string{storage, kafka, etcd, redis, postgres}},
}

// event is a fault and what is expected of the cluster.
type event struct {
	name, election   string
	role, dependency string
	inject, heal     func(*trial, context.Context) error // heal may be nil

	reported bool // the TaskManager must report the fault
	seamless bool // no surviving server may return an error
	brief    bool // there is no failure to detect, so the fault need not last

	roundTrip time.Duration // of a slow link
}

// timeout returns how long a client waits for a write. A checkpoint can take several round trips on a
// slow link, and a client that always gave up sooner could miss every response.
func (e *event) timeout() time.Duration { return requestTimeout + 10*e.roundTrip }

// allEvents returns the events of one election, starting with the baseline.
func (o *options) allEvents(election string) []event {
	cut, refuse, slow := network.Fault{Cut: true}, network.Fault{Refuse: true}, network.Fault{Delay: o.delay}
	events := []event{
		{name: baseline, role: oneTaskManager, inject: isolateFrom(allHosts)},
		{name: "tm/killed", role: oneTaskManager, inject: (*trial).kill, heal: (*trial).revive, seamless: true},
		{name: "tm/disk/full", role: oneTaskManager, inject: (*trial).fillDisk, heal: (*trial).freeDisk, reported: true},
		{name: "leader/silent", role: leader, inject: isolateFrom(allHosts)},
		{name: "leader/isolated", role: leader, inject: isolateFrom(allHosts[1:])}, // clients still reach it
		{name: "rolling-restart", inject: (*trial).restartAll, seamless: true, brief: true},
		{name: "rescale", inject: scaleTo(6), heal: scaleTo(3), seamless: true, brief: true},
		{name: calm, role: everyHost, inject: (*trial).saturate, seamless: true, brief: true},
	}
	failures := []struct {
		name      string
		out, back network.Fault
	}{{"dropped", cut, cut}, {"refused", refuse, refuse}, {"one-way", network.Fault{}, cut}, {"slow", slow, slow}}
	for _, row := range matrix {
		for _, dependency := range row.dependencies {
			if dependency == etcd && election != etcd {
				continue
			}
			for _, f := range failures {
				events = append(events, event{
					name: row.role + "/" + dependency + "/" + f.name, role: row.role, dependency: dependency, roundTrip: f.out.Delay + f.back.Delay,
					reported: row.role == oneTaskManager && (dependency == storage || dependency == kafka) && f.out != slow,
					inject: func(t *trial, _ context.Context) error {
						t.setLinks(t.hostsOf(row.role), t.hostsOf(dependency), f.out, f.back)
						return nil
					},
				})
			}
		}
	}
	for i := range events {
		events[i].election = election
	}
	return events
}

// selected returns the events that the flags select, grouped by election.
func (o *options) selected() (events []event) {
	for _, election := range []string{kafka, etcd} {
		if o.election == "" || o.election == election {
			events = append(events, o.allEvents(election)...)
		}
	}
	n := 0
	events = slices.DeleteFunc(events, func(e event) bool {
		n++
		return !o.run.MatchString(e.name) || o.parts > 0 && e.name != baseline && n%o.parts != o.part-1
	})
	if o.sample <= 0 {
		return events
	}
	var chosen []int
	for _, i := range rand.New(rand.NewPCG(o.seed, 0)).Perm(len(events)) {
		if name := events[i].name; name != baseline && name != calm && len(chosen) < o.sample {
			chosen = append(chosen, i)
		}
	}
	var sample []event
	for i, e := range events {
		if slices.Contains(chosen, i) || i == 0 && e.name == baseline {
			sample = append(sample, e)
		}
	}
	return sample
}

func (o *options) needsEtcd() bool {
	return slices.ContainsFunc(o.selected(), func(e event) bool { return e.election == etcd })
}

func isolateFrom(others []string) func(*trial, context.Context) error {
	return func(t *trial, _ context.Context) error {
		t.setLinks(t.hostsOf(t.role), others, network.Fault{Cut: true}, network.Fault{Cut: true})
		return nil
	}
}

func scaleTo(parallelism int) func(*trial, context.Context) error {
	return func(t *trial, ctx context.Context) (err error) {
		for _, j := range t.loaded {
			err = errors.Join(err, j.operate(ctx, fmt.Sprint("scale --parallelism ", parallelism)))
		}
		return err
	}
}

func (t *trial) kill(context.Context) error       { return t.stop(victim, syscall.SIGKILL) }
func (t *trial) revive(ctx context.Context) error { return t.restart(ctx, victim) }
func (t *trial) freeDisk(context.Context) error   { return t.disks[victim].Free() }

// fillDisk also deploys a new module, because a running job may never write to the disk.
func (t *trial) fillDisk(ctx context.Context) error {
	module, err := os.ReadFile(t.path("guest.wasm"))
	if err != nil {
		return err
	}
	module = append(module, 0, 2, 1, 'x') // an empty custom section changes the digest
	if err := errors.Join(t.disks[victim].Fill(), os.WriteFile(t.path("guest.wasm"), module, 0o600)); err != nil {
		return err
	}
	for _, j := range t.loaded {
		if err := eventually(ctx, t.limit, func() error { return j.deploy(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// restartAll follows the manual's rolling upgrade.
func (t *trial) restartAll(ctx context.Context) error {
	for _, host := range slices.Concat(taskManagers, t.hostsOf(follower), t.hostsOf(leader)) {
		if err := t.stop(host, syscall.SIGTERM); err != nil {
			return err
		}
		if err := t.restart(ctx, host); err != nil {
			return err
		}
	}
	return nil
}

// saturate keeps every CPU busy, and fails if a host is reported as unhealthy or a job restarts.
func (t *trial) saturate(ctx context.Context) error {
	for range 2 * runtime.NumCPU() {
		cmd := exec.Command("sh", "-c", "while :; do :; done")
		gone, err := child.Start(cmd)
		if err != nil {
			return err
		}
		defer child.Kill(cmd, gone)
	}
	attempts := map[string]uint64{}
	busy, cancel := context.WithTimeout(ctx, t.options.calm)
	defer cancel()
	for sleep(busy, interval) {
		faults, _ := t.faults(ctx) // a slow response is not an eviction
		for host, list := range faults {
			if len(list) > 0 {
				return fmt.Errorf("%s is reported as unhealthy: %v", host, list)
			}
		}
		for _, j := range t.loaded {
			view, err := t.view(ctx, j.name)
			if err != nil {
				continue
			}
			if before := attempts[j.name]; before != 0 && before != view.Attempt {
				return fmt.Errorf("job %s restarted: %s", j.name, view.Error)
			}
			attempts[j.name] = view.Attempt
		}
	}
	return nil
}
