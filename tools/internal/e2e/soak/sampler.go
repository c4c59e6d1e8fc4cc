package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/weir-run/weir/tools/internal/e2e/growth"
)

const sampleInterval = 5 * time.Second

type seriesID struct {
	subject string
	figure  growth.Figure
}

// series keeps the samples of a subject's longest life, such as one leader's term.
type series struct {
	life             int
	current, longest []growth.Sample
}

func (s *series) add(life int, sample growth.Sample) {
	if life != s.life {
		s.life, s.current = life, nil
	}
	if s.current = append(s.current, sample); len(s.current) > len(s.longest) {
		s.longest = s.current
	}
}

// sampler measures resource use between rounds, when the cluster has no fault and no backlog.
type sampler struct {
	client
	began  time.Time
	csv    io.Writer
	series map[seriesID]*series
}

// sampleUntil takes at least one sample.
func (s *sampler) sampleUntil(ctx context.Context, end time.Time) error {
	for {
		if err := eventually(ctx, func() error { return s.sample(ctx) }); err != nil {
			return fmt.Errorf("sample resource use: %w", err)
		}
		if err := sleep(ctx, min(sampleInterval, time.Until(end))); err != nil || time.Until(end) <= 0 {
			return err
		}
	}
}

func (s *sampler) sample(ctx context.Context) error {
	leader, _, err := s.cluster.roles(ctx)
	if err != nil {
		return err
	}
	job, err := s.job(ctx, "shop")
	if err != nil {
		return err
	}
	nodes, tasks := map[string]*node{"leader": leader}, map[string]int{}
	for _, t := range job.TaskStates {
		tasks[t.TaskManager]++
	}
	for _, n := range s.cluster.nodes[jobManagers:][:longLived] {
		if tasks[n.name] == 1 { // samples with more or fewer tasks are not comparable
			nodes[n.name] = n
		}
	}
	for subject, n := range nodes {
		m, err := measureNode(ctx, n, s.token, s.cluster.heapProfiles)
		if err != nil {
			return err
		}
		s.record(subject, n.server.PID(), m)
		if err := s.saveProfiles(ctx, subject, n); err != nil {
			return err
		}
	}
	m, err := measureDirectory(s.cluster.path("checkpoints"))
	if err == nil {
		m[stateValues] = job.Keys
		s.record("checkpoint storage", 0, m)
	}
	return err
}

// saveProfiles keeps a goroutine and a heap profile for each minute. A leak is the difference between
// two of them, and a fault may kill the process before the final dump.
func (s *sampler) saveProfiles(ctx context.Context, subject string, n *node) error {
	for extension, path := range map[string]string{"goroutines": "goroutine?debug=1", "heap": "heap"} {
		profile, err := get(ctx, n.pprof+path, "")
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%s.minute-%d.%s", subject, time.Since(s.began)/time.Minute, extension)
		if err := os.WriteFile(s.cluster.path(name), []byte(profile), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (s *sampler) record(subject string, life int, m measurement) {
	at := time.Since(s.began)
	for figure, value := range m {
		id := seriesID{subject, figure}
		if s.series[id] == nil {
			s.series[id] = &series{}
		}
		s.series[id].add(life, growth.Sample{At: at, Value: value})
		fmt.Fprintf(s.csv, "%.0f,%s,%d,%q,%d\n", at.Seconds(), subject, life, figure.Name, value)
	}
}

func (s *sampler) findings() (all []growth.Finding) {
	for id, samples := range s.series {
		id.figure.Name = id.subject + ": " + id.figure.Name
		all = append(all, id.figure.Judge(samples.longest))
	}
	slices.SortFunc(all, func(a, b growth.Finding) int { return cmp.Compare(a.Figure, b.Figure) })
	return all
}
