package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/network"
)

// victim is the TaskManager that faults hit. It has a task of every job when an event starts.
const victim = "tm2"

// trial runs one event on a cluster.
type trial struct {
	*cluster
	event

	loaded       []*job
	load         load
	placed       map[string][]string // each job's placement before the fault
	firstLeader  string
	standbyTerms int // of the other JobManager before the fault

	moved  []string // the first placement that differed, as job and hosts
	exits  error    // the first unplanned exit
	pauses map[string]time.Duration
	fault  string // as the victim reported it
}

func (t *trial) hostsOf(role string) []string {
	switch role {
	case oneTaskManager:
		return []string{victim}
	case peer:
		return []string{"tm3"}
	case allTaskManagers:
		return taskManagers
	case leader:
		return []string{t.firstLeader}
	case follower:
		return []string{otherJobManager(t.firstLeader)}
	case everyHost:
		return servers
	}
	return []string{role} // a service
}

// run returns every expectation that the cluster did not meet.
func (t *trial) run(ctx context.Context) error {
	if err := t.settle(ctx); err != nil {
		return errors.Join(fmt.Errorf("before the fault: %w", err), t.describe(ctx, "before "+t.event.name))
	}
	t.load.large, t.load.draining, t.load.refusals = t.dependency == storage, make(chan struct{}), map[int]int{}
	t.load.timeout = t.event.timeout()
	loading, stopLoad := context.WithCancel(ctx)
	defer stopLoad()
	for _, j := range t.loaded {
		t.load.start(loading, j)
	}
	sleep(ctx, 2*interval) // every key has sent its first message
	err := step("before the fault", t.awaitServed(ctx, 2))
	if err == nil {
		err = t.disturb(ctx)
	}
	close(t.load.draining)
	timeout := time.AfterFunc(t.limit, stopLoad)
	t.load.senders.Wait()
	if timeout.Stop() {
		err = errors.Join(err, step("output is missing", t.awaitServed(ctx, 0)))
	} else {
		err = errors.Join(err, errors.New("requests were never answered"))
	}
	stopLoad()
	t.load.readers.Wait()
	err = errors.Join(err, t.verify())
	if err != nil {
		err = errors.Join(err, t.describe(ctx, "after "+t.event.name))
	}
	return err
}

func step(name string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// settle deploys the jobs, and records the state that the fault starts from.
func (t *trial) settle(ctx context.Context) (err error) {
	names := []string{plain, standby}
	if t.dependency == redis || t.dependency == postgres {
		names = append(names, t.dependency)
	}
	for _, name := range names {
		j, err := t.job(ctx, name)
		if err != nil {
			return err
		}
		t.loaded = append(t.loaded, j)
	}
	t.placed = map[string][]string{}
	for _, j := range t.loaded {
		if t.placed[j.name], err = j.awaitReady(ctx); err != nil {
			return err
		}
		if !slices.Contains(t.placed[j.name], victim) {
			return fmt.Errorf("job %s has no task on %s", j.name, victim)
		}
	}
	if t.firstLeader, err = t.leader(ctx); err == nil {
		t.standbyTerms = t.terms(otherJobManager(t.firstLeader))
	}
	return err
}

// disturb injects the fault, checks the cluster while it lasts, heals it and checks again.
func (t *trial) disturb(ctx context.Context) error {
	for _, j := range t.loaded {
		if _, err := j.model.finish(); err != nil { // waits before the fault are not its pause
			return err
		}
	}
	t.mark("start of " + t.event.name)
	err := t.inject(t, ctx)
	if err == nil {
		err = t.endure(ctx)
	}
	if err != nil {
		err = errors.Join(step("during the fault", err), t.describe(ctx, "during "+t.event.name))
	}
	t.mark("end of " + t.event.name)
	t.setLinks(allHosts, allHosts, network.Fault{}, network.Fault{})
	if t.heal != nil {
		err = errors.Join(err, step("heal", t.heal(t, ctx)))
	}
	if t.role == everyHost && t.dependency == t.event.election { // otherwise the next event could get its new leader
		err = errors.Join(err, step("the election did not settle", t.await(ctx, t.limit, t.checkElection)))
	}
	return errors.Join(err,
		step("a host did not return", t.await(ctx, t.limit, func() error { return t.checkHosts(ctx) })),
		step("after the fault", t.awaitServed(ctx, 2)))
}

// endure checks the cluster while the fault lasts.
func (t *trial) endure(ctx context.Context) error {
	hold := t.hold
	if t.role == everyHost {
		hold *= 2 // a wrong reaction may come late
	}
	if !t.brief {
		// The fault lasts until the cluster reacts, or long enough to show that it does not.
		_ = t.await(ctx, hold, func() error {
			if hosts, err := t.placement(ctx, t.loaded[len(t.loaded)-1].name); t.leaderChanged() || err == nil && !slices.Contains(hosts, victim) {
				return nil
			}
			return errors.New("no reaction")
		})
	}
	if t.role == everyHost {
		return nil
	}
	if err := t.awaitServed(ctx, largeEvery+1); err != nil {
		return err
	}
	return t.await(ctx, t.limit, func() error {
		if _, err := t.leader(ctx); err != nil {
			return err
		}
		return t.checkReport(ctx)
	})
}

// checkReport records the fault that the victim reports, and checks the report if one is required.
func (t *trial) checkReport(ctx context.Context) error {
	faults, err := t.faults(ctx)
	for _, f := range faults[victim] {
		t.fault = f.Dependency + ": " + f.Cause
	}
	if !t.reported || err != nil {
		return err
	}
	if status, body := t.get(ctx, victim, "/readyz"); status != http.StatusServiceUnavailable || len(faults[victim]) == 0 {
		return fmt.Errorf("%s is not reported as unhealthy: /readyz returns %d %s, and its faults are %v", victim, status, body, faults[victim])
	}
	return nil
}

// await is eventually, while it supervises the servers and watches for moves.
func (t *trial) await(ctx context.Context, limit time.Duration, try func() error) error {
	return eventually(ctx, limit, func() error {
		if err := t.supervise(); t.exits == nil {
			t.exits = err
		}
		for _, j := range t.loaded {
			if t.role != everyHost || t.moved != nil {
				break
			}
			if hosts, err := t.placement(ctx, j.name); err == nil && !slices.Equal(hosts, t.placed[j.name]) {
				t.moved = append([]string{j.name}, hosts...)
			}
		}
		return try()
	})
}

// awaitServed waits until every key has the results of more messages than it has sent so far.
func (t *trial) awaitServed(ctx context.Context, more int) error {
	from := map[*job]map[string]int{}
	for _, j := range t.loaded {
		from[j] = j.model.progress()
	}
	return t.await(ctx, t.limit, func() (err error) {
		for _, j := range t.loaded {
			err = errors.Join(err, step("job "+j.name, j.model.served(from[j], more)))
		}
		return err
	})
}

func (t *trial) leaderChanged() bool {
	return t.terms(otherJobManager(t.firstLeader)) != t.standbyTerms
}

// verify checks what was recorded during the event.
func (t *trial) verify() error {
	errs := []error{t.exits}
	t.pauses = map[string]time.Duration{}
	for _, j := range t.loaded {
		pause, err := j.model.finish()
		t.pauses[j.name] = pause
		errs = append(errs, step("job "+j.name+" is not exact", err))
	}
	if t.seamless && len(t.load.refusals) > 0 {
		errs = append(errs, errors.New("a surviving server returned an error"))
	}
	if t.moved != nil {
		errs = append(errs, fmt.Errorf("job %s moved from %v to %v", t.moved[0], t.placed[t.moved[0]], t.moved[1:]))
	}
	// With the Kafka election, a standby replaces a leader whose RPC port refuses connections.
	// If all hosts lose the election's service, all their sessions expire, and either may win afterwards.
	if (t.role == everyHost && t.dependency != t.event.election || t.role == follower && t.dependency != leader) && t.leaderChanged() {
		errs = append(errs, errors.New("the leader changed"))
	}
	return errors.Join(errs...)
}
