package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/bench/calls"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	replayRounds = 10
	replayRound  = time.Second
	replayJob    = "kind: weir.v1/job\nspec: {name: live, namespace: live, restorePoints: {%s}}\n---\nkind: weir.v1/module\nspec: {file: %s}\n"
)

// replayServer is one side of the scenario replay.
type replayServer struct {
	*binary.Server
	load   *calls.Load
	millis []float64 // of each request
}

// replay measures what restorePoints.keepInput costs, and how fast a restore replays the requests.
func (b *bench) replay(ctx context.Context) error {
	project := filepath.Join(b.dir, "replay")
	if err := errors.Join(os.MkdirAll(project, 0o755), guest.Build(ctx, filepath.Join(project, goGuest), "./tools/internal/bench/guest/live")); err != nil {
		return err
	}
	for _, clients := range []int{1, 64} {
		if err := b.replayWith(ctx, project, clients); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) replayWith(ctx context.Context, project string, clients int) error {
	var servers []*replayServer // with the setting, without it, and the baseline
	for i, setting := range []string{"keepInput: true", "", ""} {
		path := []string{b.weir, b.weir, cmp.Or(b.baseline, b.weir)}[i]
		s, err := binary.Start(ctx, binary.Config{Path: path, Data: b.data(fmt.Sprint("replay-", clients, "-", i))})
		if err != nil {
			return err
		}
		defer b.end(s)
		load := calls.New("r", clients, 1000, func(key string) string { return s.DataPlane + liveJob.path("hit", key) })
		defer load.Close()
		if err := errors.Join(os.WriteFile(filepath.Join(project, "module.yaml"), fmt.Appendf(nil, replayJob, setting, goGuest), 0o644), s.Deploy(ctx, project, "live")); err != nil {
			return err
		}
		servers = append(servers, &replayServer{Server: s, load: load})
	}
	for round := range replayRounds {
		for i := range servers {
			s := servers[(i+round)%len(servers)]
			_, failed := s.Command(ctx, project, "restore-points", "create", "live")
			millis, err := s.load.Run(ctx, replayRound)
			if err := errors.Join(failed, err); err != nil {
				return err
			}
			s.millis = append(s.millis, millis...)
		}
	}
	name := fmt.Sprintf("replay, %d clients: ", clients)
	median := func(s *replayServer) float64 { slices.Sort(s.millis); return s.millis[len(s.millis)/2] }
	rate := func(s *replayServer) float64 { return float64(len(s.millis)) / (replayRounds * replayRound).Seconds() }
	b.add(name+"requests with keepInput", rate(servers[0]), "1/s", "")
	b.add(name+"throughput against no keepInput", rate(servers[0])/rate(servers[1]), "", ">= 0.9")
	b.add(name+"p50 against no keepInput", median(servers[0])/median(servers[1]), "", "<= 1.1")
	if b.baseline != "" {
		b.add(name+"throughput without keepInput against the baseline", rate(servers[1])/rate(servers[2]), "", ">= 0.97")
	}
	return b.timeReplays(ctx, name, servers[0])
}

// timeReplays replays the last round, and then all rounds.
func (b *bench) timeReplays(ctx context.Context, name string, s *replayServer) error {
	var list jobmanager.RestorePointList
	if err := s.Get(ctx, "/v1/jobs/live/restore-points", &list); err != nil {
		return err
	}
	var seconds, peak [2]float64
	for i, round := range []int{replayRounds - 1, 0} {
		began := time.Now()
		_, failed := s.Command(ctx, b.dir, "restore", "live", "--yes", "--at", fmt.Sprint(list.Points[round].Checkpoint))
		failed = errors.Join(failed, s.WaitJob(ctx, "live", func(v *jobmanager.JobView) bool { return len(v.Loading) == 0 }))
		seconds[i] = time.Since(began).Seconds()
		var err error
		if peak[i], err = machine.PeakResident(s.PID()); err != nil || failed != nil {
			return errors.Join(failed, err)
		}
	}
	b.add(name+"speed against serving", (replayRounds*replayRound).Seconds()/seconds[1], "", ">= 5")
	b.add(name+"time for ten times the input", seconds[1]/seconds[0], "", "<= 12")
	b.add(name+"peak memory for ten times the input", peak[1]/peak[0], "", "")
	return s.load.Verify(ctx)
}
