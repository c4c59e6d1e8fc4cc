package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/tools/bench/page"
	"github.com/weir-run/weir/internal/tools/bench/peers/tally"
)

const (
	// recoveryProbes is enough keys to reach every task.
	recoveryProbes = 64
	// recoverySettle lets the spare TaskManagers prepare.
	recoverySettle = 20 * time.Second
)

// flinkFastRecovery tunes Flink for recovery. The heartbeat timeout equals Weir's.
var flinkFastRecovery = []string{
	"-Dbackend=rocksdb", "-Dflink.execution.state-recovery.from-local=true",
	"-Dflink.heartbeat.interval=250ms", "-Dflink.heartbeat.timeout=5s", "-Dflink.heartbeat.rpc-failure-threshold=1",
	"-Dflink.restart-strategy.type=fixed-delay", "-Dflink.restart-strategy.fixed-delay.delay=100ms",
	"-Dflink.restart-strategy.fixed-delay.attempts=1000",
}

// startMember starts process i of a cluster in a.dir. Process 0 is the JobManager, and the others are TaskManagers
// with one slot. The job starts once there is a slot for each task.
type startMember func(ctx context.Context, a assignment, i int) (process, error)

// runRecovery measures how long each system takes to produce output again after a TaskManager is killed.
func (c *contest) runRecovery(ctx context.Context, kafka string) error {
	if c.keys < recoveryProbes || c.keys > tally.MaxKeys {
		return fmt.Errorf("-recovery needs -keys from %d to %d", recoveryProbes, tally.MaxKeys)
	}
	weir, flink := &weirSystem{binary: c.weir, dir: c.dir}, c.flink("Cluster")
	c.bring(ctx, weirName, weir.prepare)
	c.bring(ctx, page.Flink, flink.prepare)
	addresses, err := loopback.Free(2)
	if err := errors.Join(err, c.unfit[weirName], c.unfit[page.Flink]); err != nil {
		return err
	}
	return c.withKafka(ctx, kafka, func() error {
		for _, s := range []struct {
			name  string
			start startMember
		}{
			{"standby", weir.cluster(addresses[0], 1)},
			{"tuned", flink.cluster(addresses, flinkFastRecovery)},
			{"weir", weir.cluster(addresses[0], 0)},
		} {
			id := fmt.Sprint("recovery-", s.name, time.Now().Unix())
			a := c.assign(entry{Delivery: exactlyOnce, Interval: "1000"}, id, id+"-in")
			a.large = c.keys * stateBytes
			seconds, err := c.timeRecovery(ctx, a, s.start)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			fmt.Printf("%s: recovered in %.2f s\n", s.name, seconds)
			if err := errors.Join(os.RemoveAll(a.dir), c.kafka.remove(ctx, of(id))); err != nil {
				return err
			}
		}
		return nil
	})
}

// timeRecovery fills the state, adds spare TaskManagers, kills one that has a task, and waits for the probes' results.
func (c *contest) timeRecovery(ctx context.Context, a assignment, start startMember) (seconds float64, err error) {
	err = errors.Join(c.kafka.Create(ctx, a.in), c.kafka.Create(ctx, a.out), c.kafka.Fill(ctx, a.in, c.keys, draw(c.keys, c.keys)))
	if err != nil {
		return 0, err
	}
	var members []process
	defer func() {
		for _, p := range members {
			if p.ended() == nil {
				err = errors.Join(err, syscall.Kill(p.pid(), syscall.SIGKILL))
			}
			_ = p.stop() // it reports the kill
		}
	}()
	grow := func(n int) error {
		for range n {
			own := a
			own.dir = filepath.Join(a.dir, fmt.Sprint(len(members)))
			if err := os.MkdirAll(own.dir, 0o755); err != nil {
				return err
			}
			p, err := start(ctx, own, len(members))
			if err != nil {
				return err
			}
			members = append(members, p)
		}
		return nil
	}
	if err := grow(1 + a.tasks); err != nil {
		return 0, err
	}
	var killed time.Time
	var failed error
	counts := tally.New(c.keys)
	alive := func() error { return errors.Join(failed, members[0].ended()) }
	err = c.kafka.receive(ctx, a.out, c.keys+recoveryProbes, alive, func(r *kgo.Record) {
		counts.Add(r.Key, r.Value)
		switch counts.Records() {
		case c.keys:
			failed = errors.Join(grow(a.tasks), pause(ctx, recoverySettle))
			syscall.Sync()
			killed = time.Now()
			failed = errors.Join(failed, syscall.Kill(members[1].pid(), syscall.SIGKILL), c.kafka.Fill(ctx, a.in, recoveryProbes, draw(c.keys, 0)))
		case c.keys + recoveryProbes:
			seconds = time.Since(killed).Seconds()
		}
	})
	return seconds, errors.Join(err, counts.Verdict(c.keys+recoveryProbes))
}

func (w *weirSystem) cluster(rpc string, standby int) startMember {
	token := "WEIR_JOIN_TOKEN=" + rand.Text()
	var jobManager *binary.Server
	return func(ctx context.Context, a assignment, i int) (process, error) {
		verb := []string{"jobmanager", "--rpc", rpc}
		if i > 0 {
			verb = []string{"taskmanager", "--jobmanager", rpc, "--name", fmt.Sprint("tm", i), "--slots", "1"}
		}
		verb = append(verb, "--checkpoint-storage", filepath.Join(a.dir, "..", "checkpoints"))
		return startWeir(ctx, a.dir, binary.Config{Path: w.binary, Kafka: a.brokers, Verb: verb, Env: []string{token}}, func(s *binary.Server) error {
			if i == 0 {
				jobManager = s
			}
			if i != a.tasks {
				return nil
			}
			job := fmt.Sprintf(weirJob, a.id, a.tasks, auto, functions.MemoryState) + fmt.Sprintf(weirTopics, a.id, a.in, a.out, a.Delivery, "keep")
			if err := w.writeJob(a.dir, strings.Replace(job, "spec:\n", fmt.Sprintf("spec:\n  standby: %d\n", standby), 1)); err != nil {
				return err
			}
			return jobManager.Deploy(ctx, a.dir, a.id)
		})
	}
}

func (j *javaSystem) cluster(addresses, options []string) startMember {
	_, rpc, _ := net.SplitHostPort(addresses[0]) // they come from a listener
	_, rest, _ := net.SplitHostPort(addresses[1])
	return func(ctx context.Context, a assignment, i int) (process, error) {
		member, role := *j, "taskmanager"
		if i == 0 {
			role = "jobmanager"
		}
		member.options = slices.Concat(j.options, options, []string{"-Drole=" + role, "-Dflink.jobmanager.rpc.port=" + rpc, "-Dflink.rest.port=" + rest})
		p, err := member.start(ctx, a)
		if err != nil {
			return nil, err
		}
		if err := awaitTaskManagers(ctx, addresses[1], i); err != nil {
			return nil, errors.Join(err, p.ended(), p.stop())
		}
		return p, nil
	}
}

// awaitTaskManagers waits until n TaskManagers have registered, so that no JVM's start counts as recovery.
func awaitTaskManagers(ctx context.Context, rest string, n int) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	client := http.Client{Timeout: stopLimit}
	for {
		var overview struct{ TaskManagers int }
		response, err := client.Get("http://" + rest + "/overview")
		if err == nil {
			err = errors.Join(json.NewDecoder(response.Body).Decode(&overview), response.Body.Close())
		}
		if overview.TaskManagers >= n {
			return nil
		}
		if stopped := pause(ctx, look); stopped != nil {
			return fmt.Errorf("wait for %d Flink TaskManagers: %w", n, errors.Join(stopped, err))
		}
	}
}
