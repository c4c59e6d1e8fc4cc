package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

// nexmarkRoutes has each query's settings for the input topic.
var nexmarkRoutes = map[string]string{
	"q1":  `filter: has(value.Bid), steps: [nexmark/q1]`,
	"q2":  `filter: "has(value.Bid) && value.Bid.auction % 123 == 0", steps: [nexmark/q2]`,
	"q3":  `filter: "!has(value.Bid)", steps: [nexmark/local], targets: [nexmark/q3]`,
	"q5":  `filter: has(value.Bid), key: value.Bid.auction, targets: [nexmark/q5]`,
	"q7":  `filter: has(value.Bid), key: value.Bid.auction, targets: [nexmark/q7]`,
	"q8":  `filter: "!has(value.Bid)", steps: [nexmark/by-seller], targets: [nexmark/q8]`,
	"q11": `filter: has(value.Bid), key: value.Bid.bidder, targets: [nexmark/q11]`,
}

const nexmarkJob = `---
kind: io.statefun.kafka.v1/ingress
spec:
  id: in
  address: embedded
  consumerGroupId: %[1]s
  startupPosition: {type: earliest}
  bounded: {type: latest}
  watermark: {outOfOrderness: 4s}
  topics: [{topic: %[2]s, %[3]s}]
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: %[1]s, deliverySemantic: {type: exactly-once}, compression: lz4}
`

// throttledSeconds is how long a job would need for its input while faults are being injected.
const throttledSeconds = 15

// weirQuery is a job of the Nexmark guest.
type weirQuery struct {
	route, backend string
	job            string // replaces nexmarkJob
	faults         bool
}

// runWeir runs a query on a new server. All runs share a data directory, and so the compiled module.
func (b *nexmarkBench) runWeir(ctx context.Context, q weirQuery) (queryRun, error) {
	return b.runBinary(ctx, &weirSystem{binary: b.weir}, b.dir, q)
}

// runBinary is runWeir for any binary. dir holds its guest and data.
func (b *nexmarkBench) runBinary(ctx context.Context, w *weirSystem, dir string, q weirQuery) (run queryRun, err error) {
	id, interval := b.newID("weir"), "1s"
	if q.faults {
		interval = "200ms"
	}
	job := fmt.Sprintf(weirJob, id, 1, interval, q.backend) + fmt.Sprintf(cmp.Or(q.job, nexmarkJob), id, b.in, q.route)
	job = strings.Replace(job, "spec:\n", "spec:\n  "+w.compatibility()+"\n", 1)
	if err := errors.Join(b.kafka.Create(ctx, id), os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(job), 0o644)); err != nil {
		return run, err
	}
	p, err := startWeir(ctx, dir, binary.Config{Path: w.binary, Kafka: b.brokers}, func(s *binary.Server) (err error) {
		if q.faults {
			err = b.disrupt(ctx, s, id)
		} else {
			_, err = s.Command(ctx, dir, "deploy")
		}
		if err != nil {
			return err
		}
		return awaitJob(ctx, s, id, func(v *jobmanager.JobView) bool { return v.State == jobmanager.Finished })
	})
	if err != nil {
		return run, err
	}
	used, usedErr := machine.Used(p.pid())
	peak, peakErr := machine.PeakResident(p.pid())
	if err := errors.Join(usedErr, peakErr, p.stop()); err != nil {
		return run, err
	}
	output, err := b.drain(ctx, id)
	return queryRun{Output: output, CPUSeconds: used.CPU, PeakMB: peak / 1e6}, err
}

// disrupt deploys a job, kills the server and rescales the job. It fails unless both faults
// interrupt the input, which a quota slows down meanwhile.
func (b *nexmarkBench) disrupt(ctx context.Context, s *binary.Server, job string) error {
	weir := func(args ...string) func() error {
		return func() error {
			_, err := s.Command(ctx, b.dir, args...)
			return err
		}
	}
	committed := func(percent int64, tasks int) func() error { // of the input, in the current attempt
		return func() error {
			var next uint64
			return awaitJob(ctx, s, job, func(v *jobmanager.JobView) bool {
				if next == 0 && v.Tasks == tasks && int64(v.In) > b.events*percent/100 {
					next = v.Checkpoint + 1
				}
				return next > 0 && v.Checkpoint >= next && v.Lag > 0
			})
		}
	}
	for _, step := range []func() error{
		weir("quota", "set", job, "--ingress", fmt.Sprint(b.inputBytes/throttledSeconds)),
		weir("deploy"),
		committed(35, 1),
		s.Kill,
		func() error { return s.Restart(ctx) },
		committed(10, 1),
		weir("scale", job, "--parallelism", "3"),
		committed(0, 3),
		weir("quota", "set", job, "--ingress", "0"),
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func awaitJob(ctx context.Context, s *binary.Server, job string, wanted func(*jobmanager.JobView) bool) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for {
		var v jobmanager.JobView
		err := s.Get(ctx, "/v1/jobs/"+job, &v) // fails until a restarted server has restored the job
		switch {
		case v.State == jobmanager.Failed || v.DeadLetters > 0 || s.Ended():
			return fmt.Errorf("job %s failed, with %d dead letters: %s", job, v.DeadLetters, v.Error)
		case wanted(&v):
			return nil
		case v.State == jobmanager.Finished:
			return fmt.Errorf("job %s finished before all faults were injected; raise -events", job)
		case pause(ctx, look) != nil:
			return fmt.Errorf("wait for job %s: %w (last seen: %+v)", job, errors.Join(ctx.Err(), err), v)
		}
	}
}
