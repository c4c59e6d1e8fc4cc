package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/loopback"
)

// restarts is how often a server is started: the median leaves out what the machine did once.
const restarts = 9

// newJob is the job that `weir new` makes of this name.
const newJob = "mine"

// start measures what a person waits for: a server that begins, a module's first answer behind its deployment, and what
// `weir dev` takes while nobody does anything.
func (b *bench) start(ctx context.Context) error {
	s, err := b.server(ctx, "start")
	if err != nil {
		return err
	}
	defer b.end(s)
	times := make([]float64, restarts)
	for i := range times {
		if err := s.Stop(); err != nil {
			return err
		}
		began := time.Now()
		if err := s.Restart(ctx); err != nil {
			return err
		}
		times[i] = time.Since(began).Seconds() * 1e3
	}
	slices.Sort(times)
	b.add("start: process start to ready, median", times[restarts/2], "ms", "<= 150")
	for _, run := range []struct{ job, text, target string }{
		{"first", "a module that was never compiled", "<= 1500"}, {"second", "one that was", "<= 200"},
	} {
		answered, err := b.firstAnswer(ctx, s, job{name: run.job, parallelism: 1, interval: "auto"})
		if err != nil {
			return err
		}
		b.add("start: `weir deploy` to the first answer, "+run.text, answered.Seconds()*1e3, "ms", run.target)
	}
	if _, err := s.Command(ctx, b.dir, "new", newJob); err != nil {
		return err
	}
	return b.dev(ctx, filepath.Join(b.dir, newJob))
}

// firstAnswer deploys a job and calls it.
func (b *bench) firstAnswer(ctx context.Context, s *binary.Server, j job) (time.Duration, error) {
	began := time.Now()
	if err := b.deploy(ctx, s, j); err != nil {
		return 0, err
	}
	err := post(ctx, http.DefaultClient, s.DataPlane+j.path("hit", "first"), "1")
	return time.Since(began), err
}

// dev leaves `weir dev` alone, with its own broker and the job that `weir new` makes.
func (b *bench) dev(ctx context.Context, folder string) error {
	log, err := os.Create(filepath.Join(b.dir, "dev.log"))
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	broker, err := loopback.Free(1)
	if err != nil {
		return err
	}
	s, err := binary.Start(ctx, binary.Config{Path: b.weir, Data: b.data("dev"), Dev: folder, Kafka: broker[0], Log: log})
	if err != nil {
		return err
	}
	defer b.end(s)
	if err := s.WaitRunning(ctx, newJob); err != nil {
		return err
	}
	_, err = b.resting(ctx, s.PID(), "`weir dev` and its job", "<= 0.1", "<= 40")
	return err
}
