package main

import (
	"context"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/workload"
)

const (
	// taskManagerSlots make a job of clusterParallelism tasks need more than one TaskManager, and leave it room on what is
	// left when one dies.
	taskManagerSlots = 2
	// clusterParallelism is the least in a cluster: so that every TaskManager but one always has a task.
	clusterParallelism = 3
)

// inTaskManager says which failpoints are of a TaskManager; the others are of the JobManager.
func inTaskManager(failpoint string) bool {
	return slices.Contains([]string{"sealed", "file-written", "published"}, failpoint)
}

// startCluster starts a cluster instead of a single server.
func (w *world) startCluster(ctx context.Context) (err error) {
	config := binary.ClusterConfig{
		Path: w.weir, Dir: w.dir, Kafka: w.brokers, Env: w.env,
		JobManagers: w.jobManagers, Slots: taskManagerSlots,
	}
	if w.jobManagers > 1 {
		if config.Election, err = w.startElection(ctx); err != nil {
			return err
		}
	}
	if w.machines == nil {
		config.Log = w.log
	} else {
		config.ResourceManager = true
		config.Customize = func(member *binary.Member) error {
			return w.machines.place(member, filepath.Join(w.dir, "checkpoints"))
		}
	}
	cluster, err := binary.StartCluster(ctx, config)
	if err != nil {
		return err
	}
	w.cluster = *cluster
	// TaskManagers need a leader, and findLeader restarts JobManagers that exit in the meantime.
	if err := w.findLeader(ctx); err != nil {
		return err
	}
	return w.cluster.AddTaskManagers(ctx, w.taskManagers)
}

// dataPlane is where a request goes: to the server, or to any TaskManager.
func (w *world) dataPlane(random *mathrand.Rand) string {
	if len(w.cluster.TaskManagers) == 0 {
		return w.server.DataPlane
	}
	return w.cluster.TaskManagers[random.IntN(len(w.cluster.TaskManagers))].DataPlane
}

// leaderLimit is how long a cluster may be without a JobManager that leads, with a broker that was killed too.
const leaderLimit = time.Minute

// findLeader waits until a JobManager leads, and has the others be asked no more.
func (w *world) findLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderLimit)
	defer cancel()
	for {
		if err := w.supervise(ctx); err != nil {
			return err
		}
		for _, jm := range w.cluster.JobManagers {
			if leads(ctx, jm) {
				w.server = jm
				return nil
			}
		}
		if err := pause(ctx, lookAgain); err != nil {
			return fmt.Errorf("wait for a JobManager that leads: %w", err)
		}
	}
}

// leads says whether a JobManager takes itself for the leader, and has its jobs.
func leads(ctx context.Context, jm *binary.Server) bool { return jm.Get(ctx, "/readyz", nil) == nil }

const (
	// exitNotLeading is how a JobManager ends that is not the leader any more.
	exitNotLeading = 5
	// partingLimit is how long that may take it.
	partingLimit = 10 * time.Second
	// leaderTries is how many leaders in a row may be lost while one thing is done.
	leaderTries = 5
)

// withLeader does something through the JobManager that leads, and again through the next one if that has ended meanwhile.
func (w *world) withLeader(ctx context.Context, do func() error) error {
	for try := 1; ; try++ {
		err := do()
		if err == nil || w.jobManagers == 1 || try == leaderTries {
			return err
		}
		if !stepsDown(ctx, w.server) {
			return err
		}
		if unfound := w.findLeader(ctx); unfound != nil {
			return errors.Join(err, unfound)
		}
	}
}

// stepsDown reports whether a JobManager exits or becomes a standby within partingLimit.
func stepsDown(ctx context.Context, jm *binary.Server) bool {
	for began := time.Now(); !jm.Ended() && leads(ctx, jm); {
		if time.Since(began) > partingLimit || pause(ctx, lookAgain) != nil {
			return false
		}
	}
	return true
}

// supervise starts JobManagers again that have ended because they were not the leader any more, as a supervisor does.
func (w *world) supervise(ctx context.Context) error {
	if w.jobManagers == 1 {
		return nil
	}
	for _, jm := range w.cluster.JobManagers {
		if !jm.Ended() {
			continue
		}
		if err := panicked(ctx, jm); err != nil {
			return err
		}
		if err := jm.Restart(ctx); err != nil {
			return err
		}
	}
	return nil
}

// stop ends the job behind a final checkpoint: with its server, unless another JobManager would take it over.
func (w *world) stop(ctx context.Context) error {
	if w.jobManagers == 1 {
		return w.server.Stop()
	}
	if err := w.findLeader(ctx); err != nil {
		return err
	}
	return w.withLeader(ctx, func() error {
		_, err := w.server.Command(ctx, w.job(), "stop", workload.Job)
		return err
	})
}

// strikeCluster kills one of the processes, and then one at a failpoint. What would not come to pass by itself is seen to: a
// TaskManager that is to die gets tasks, because another is killed, and a JobManager gets to lead.
func (w *world) strikeCluster(ctx context.Context, f *fault, t *tally) error {
	victim := w.victim(f.victim)
	if err := w.killAgain(ctx, victim, t); err != nil {
		return err
	}
	if err := w.findLeader(ctx); err != nil || f.failpoint == "" {
		return err
	}
	dying, meanwhile := w.server, (func() error)(nil)
	switch {
	case inTaskManager(f.failpoint):
		dying = w.cluster.TaskManagers[f.victim%len(w.cluster.TaskManagers)]
		meanwhile = func() error {
			return w.killAgain(ctx, w.cluster.TaskManagers[(f.victim+1)%len(w.cluster.TaskManagers)], t)
		}
	case w.jobManagers > 1:
		return w.succeedAndDie(ctx, f, t)
	}
	t.workerKills++
	if err := dying.Kill(); err != nil {
		return err
	}
	if err := w.dieAt(ctx, dying, f, t, meanwhile); err != nil {
		return err
	}
	dying.Setenv(w.env...)
	if err := dying.Restart(ctx); err != nil {
		return err
	}
	return w.findLeader(ctx)
}

// succeedAndDie has a JobManager that stands by take over from the one that leads, and die at a failpoint: all others are dead
// meanwhile.
func (w *world) succeedAndDie(ctx context.Context, f *fault, t *tally) error {
	dying := w.cluster.JobManagers[0]
	if dying == w.server {
		dying = w.cluster.JobManagers[1]
	}
	others := slices.DeleteFunc(slices.Clone(w.cluster.JobManagers), func(jm *binary.Server) bool { return jm == dying })
	t.workerKills++
	if err := dying.Kill(); err != nil {
		return err
	}
	err := w.dieAt(ctx, dying, f, t, func() error {
		for _, jm := range others {
			t.workerKills++
			if err := jm.Kill(); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	dying.Setenv(w.env...)
	for _, jm := range append(others, dying) {
		if err := jm.Restart(ctx); err != nil {
			return err
		}
	}
	return w.findLeader(ctx)
}

// victim is a process by a number: one of the JobManagers or of the TaskManagers.
func (w *world) victim(n int) *binary.Server {
	all := slices.Concat(w.cluster.JobManagers, w.cluster.TaskManagers)
	return all[n%len(all)]
}

// killAgain kills a process and starts it.
func (w *world) killAgain(ctx context.Context, s *binary.Server, t *tally) error {
	t.workerKills++
	return errors.Join(s.Kill(), s.Restart(ctx))
}
