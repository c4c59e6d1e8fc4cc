package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/tools/internal/bench/machine"
	"github.com/weir-run/weir/tools/internal/bench/page"
)

// samples is the number of deployments of which a figure is the mean.
const samples = 20

// footprint is the cost of one job among many.
type footprint struct{ mib, restartCPU float64 }

// server fills one default server with distinct jobs, restarts it, and then kills it under load.
func (b *bench) server(ctx context.Context) (err error) {
	jobs, err := b.newJobs(ctx, counterInTypeScript, b.jobs)
	if err != nil {
		return err
	}
	peer, err := b.measureWorkerd(ctx)
	if err != nil {
		return fmt.Errorf("workerd: %w", err)
	}
	s, err := b.start(ctx, b.weir, "server", fmt.Sprint("127.0.0.1:", brokerPort))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Kill()) }()
	if err := b.deployments(ctx, s, jobs); err != nil {
		return err
	}
	if err := errors.Join(callAll(ctx, jobs), sleep(ctx, settleTime)); err != nil {
		return err
	}
	full, err := machine.Footprint(s.PID())
	if err != nil {
		return err
	}
	b.report(page.IdleMemoryMeasure, full/(1<<20)/float64(b.jobs), "workerd", peer.mib)

	if err := errors.Join(s.Stop(), s.Restart(ctx), callAll(ctx, jobs)); err != nil {
		return err
	}
	cpu, err := machine.ExactCPU(s.PID())
	if err != nil {
		return err
	}
	b.report("Restart until every job has replied, CPU ms per job", milliseconds(cpu)/float64(b.jobs), "workerd", peer.restartCPU)
	return b.crash(ctx, s, jobs)
}

// deployments deploys the jobs, and measures that after a tenth of them and after all.
func (b *bench) deployments(ctx context.Context, s *binary.Server, jobs []*job) error {
	few := len(jobs) / 10
	fresh, err := deployNew(ctx, s, jobs[:few])
	if err != nil {
		return err
	}
	if err := b.reportDeployment(ctx, fresh); err != nil {
		return err
	}
	besideFew, err := deployCompiled(ctx, s, jobs[:few])
	if err != nil {
		return err
	}
	if err := errors.Join(deployAll(ctx, s, jobs[few:]), awaitState(ctx, s, "running")); err != nil {
		return err
	}
	besideAll, err := deployCompiled(ctx, s, jobs[:few])
	if err == nil {
		b.report("Deploying compiled code beside all jobs, CPU ms", besideAll, "Beside a tenth of them", besideFew)
	}
	return err
}

func (b *bench) reportDeployment(ctx context.Context, cpu float64) error {
	const measure = "Deploying a new module, CPU ms"
	if b.release == "" {
		b.report(measure, cpu, "", 0)
		return nil
	}
	jobs, err := b.newJobs(ctx, counterInTypeScript, samples)
	if err != nil {
		return err
	}
	s, err := b.start(ctx, b.release, "release", "")
	if err != nil {
		return err
	}
	before, err := deployNew(ctx, s, jobs)
	if err == nil {
		b.report(measure, cpu, releaseName, before)
	}
	return errors.Join(err, s.Kill())
}

// deployNew returns the CPU milliseconds per job to deploy and call jobs on an empty server. The
// first job is excluded, because it pays for what all share.
func deployNew(ctx context.Context, s *binary.Server, jobs []*job) (float64, error) {
	if err := errors.Join(deployAll(ctx, s, jobs[:1]), callAll(ctx, jobs[:1])); err != nil {
		return 0, err
	}
	machine.Quiet(ctx)
	cpu, err := cpuOf(s.PID(), func() error {
		defer machine.Quiet(ctx) // work in the background counts too
		return errors.Join(deployAll(ctx, s, jobs[1:]), callAll(ctx, jobs[1:]))
	})
	return cpu / float64(len(jobs)-1), err
}

// deployCompiled returns the CPU milliseconds per job to deploy and call copies of running jobs in
// another namespace. It deletes the copies.
func deployCompiled(ctx context.Context, s *binary.Server, running []*job) (float64, error) {
	var copies []*job
	for _, j := range running[:min(samples, len(running))] {
		copies = append(copies, &job{number: j.number, namespace: "copies", module: j.module})
	}
	machine.Quiet(ctx)
	cpu, err := cpuOf(s.PID(), func() error { return errors.Join(deployAll(ctx, s, copies), callAll(ctx, copies)) })
	if err != nil {
		return 0, err
	}
	return cpu / float64(len(copies)), forEach(ctx, copies, func(ctx context.Context, j *job) error {
		if _, err := send(ctx, http.MethodPost, s.URL+j.path()+":cancel", nil); err != nil {
			return err
		}
		return retry(ctx, 100*time.Millisecond, func() error {
			_, err := send(ctx, http.MethodDelete, s.URL+j.path(), nil)
			return err
		})
	})
}
