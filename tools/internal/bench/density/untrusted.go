package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	wakingNamespaces = 100
	mapHops          = 3000 // per key and pass
)

// mapSpinnerInGo is a spinner that counts in a map of 10 entries.
var mapSpinnerInGo = program{"go-map-spinner", "go", "main.go", goProgram(`
		if n == 0 {
			for entry := range int64(10) {
				n += counts.Get(c, entry)
			}
			return c.Reply(n)
		}
		counts.Set(c, n%10, counts.Get(c, n%10)+1)
		if n > 1 {
			c.Send("team/appNUMBER", c.Key(), n-1)
		}
		return nil`) + `
var counts = weir.Map[int64, int64]("counts")
`}

// compareUntrusted calls measure with two servers, of which the first has --untrusted-tenants.
func (b *bench) compareUntrusted(ctx context.Context, name string, measure func([2]*binary.Server) error) (err error) {
	var servers [2]*binary.Server
	for i, value := range []string{"strict", "false"} {
		if servers[i], err = b.start(ctx, b.weir, name+"-"+value, "", "WEIR_UNTRUSTED_TENANTS="+value); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, servers[i].Kill()) }()
	}
	return measure(servers)
}

// cpuWithWorkers is cpuOf for a server and its workers.
func cpuWithWorkers(s *binary.Server, work func() error) (float64, error) {
	running := func() (total time.Duration) {
		for _, pid := range machine.Workers(s.PID()) {
			used, _ := machine.ExactCPU(pid) // a worker that has ended counts in its server
			total += used
		}
		return total
	}
	before := running()
	cpu, err := cpuOf(s.PID(), work)
	return cpu + milliseconds(running()-before), err
}

// untrustedMap measures a get and a set in a small map.
func (b *bench) untrustedMap(ctx context.Context) error {
	return b.compareUntrusted(ctx, "map", func(servers [2]*binary.Server) (err error) {
		var jobs [2]*job
		for i, s := range servers {
			if jobs[i], err = b.deploySpinner(ctx, s, mapSpinnerInGo, 1); err != nil {
				return err
			}
		}
		var costs [2][]float64
		for pass := range passes {
			for i, j := range jobs {
				cpu, err := cpuWithWorkers(servers[i], func() error { return errors.Join(j.spin(ctx, mapHops), j.awaitCounts(ctx, (pass+1)*mapHops)) })
				if err != nil {
					return err
				}
				costs[i] = append(costs[i], cpu*1000/(busyKeys*mapHops))
			}
		}
		b.report("A get and a set in a map of 10 entries with --untrusted-tenants, CPU µs", quantile(costs[0], 0.5), "Without", quantile(costs[1], 0.5))
		return nil
	})
}

// untrustedWake measures a job's way from sleep back to sleep, with the whole life of its worker. All
// namespaces have the same module, whose code only the trusting server shares.
func (b *bench) untrustedWake(ctx context.Context) error {
	if err := b.apps.build(ctx, counterInGo, 1); err != nil {
		return err
	}
	return b.compareUntrusted(ctx, "wake", func(servers [2]*binary.Server) error {
		var costs [2]float64
		for i, s := range servers {
			jobs := make([]*job, wakingNamespaces)
			for n := range jobs {
				jobs[n] = &job{namespace: fmt.Sprint("team", n), module: b.apps.path(counterInGo, 0), settings: "autoscale: {min: 0, max: 1, idleAfter: 1s}"}
			}
			if err := errors.Join(deployAll(ctx, s, jobs), awaitRest(ctx, s)); err != nil {
				return err
			}
			cpu, err := cpuWithWorkers(s, func() error {
				for _, j := range jobs {
					if err := j.call(ctx); err != nil {
						return err
					}
				}
				return awaitRest(ctx, s)
			})
			if err != nil {
				return err
			}
			costs[i] = cpu / wakingNamespaces
		}
		b.report("A wake among 100 namespaces with --untrusted-tenants, CPU ms", costs[0], "Without", costs[1])
		return nil
	})
}

// awaitRest waits until all jobs sleep, and their workers have ended.
func awaitRest(ctx context.Context, s *binary.Server) error {
	return errors.Join(awaitState(ctx, s, "sleeping"), retry(ctx, time.Second, func() error {
		if n := len(machine.Workers(s.PID())); n > 0 {
			return fmt.Errorf("%d workers are left", n)
		}
		return nil
	}))
}
