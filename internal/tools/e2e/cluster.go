package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/loopback"
	"github.com/weir-run/weir/internal/tools/e2e/workload"
)

const (
	// taskManagerSlots make a job of clusterParallelism tasks need more than one TaskManager, and leave it room on what is
	// left when one dies.
	taskManagerSlots = 2
	// clusterParallelism is the least in a cluster: so that every TaskManager but one always has a task.
	clusterParallelism = 3
	// joinToken is the environment variable of the secret that the processes share.
	joinToken = "WEIR_JOIN_TOKEN"
)

// inTaskManager says which failpoints are of a TaskManager; the others are of the JobManager.
func inTaskManager(failpoint string) bool {
	return slices.Contains([]string{"sealed", "file-written", "published"}, failpoint)
}

// startCluster starts a JobManager and TaskManagers in place of a server.
func (w *world) startCluster(ctx context.Context) error {
	w.env = append(w.env, joinToken+"="+rand.Text())
	highAvailability := ""
	if w.jobManagers > 1 {
		var err error
		if highAvailability, err = w.startElection(ctx); err != nil {
			return err
		}
	}
	addresses, listen, err := w.addresses()
	if err != nil {
		return err
	}
	var common []string
	checkpoints := filepath.Join(w.dir, "checkpoints")
	if !w.s3 && !w.topic { // else the environment names it
		common = []string{"--checkpoint-storage", checkpoints}
	}
	if w.machines != nil {
		if common, err = w.startResources(ctx, common, checkpoints); err != nil {
			return err
		}
	}
	for n, address := range addresses {
		config := binary.Config{
			Path: w.weir, Data: filepath.Join(w.dir, jobManagerName(n)), Kafka: w.brokers, Log: w.log, Env: w.env,
			Verb: append([]string{"jobmanager"}, common...), Listen: listen[n],
		}
		if w.jobManagers > 1 {
			config.Up = "/healthz"
			config.Verb = append(config.Verb, "--high-availability", highAvailability)
		}
		if w.machines == nil {
			config.Verb = append(config.Verb, "--rpc", address)
		} else if err := w.machines.place(&config, w.machines.jobs[n], checkpoints); err != nil {
			return err
		}
		jm, err := binary.Start(ctx, config)
		if err != nil {
			return err
		}
		w.jobs = append(w.jobs, jm)
	}
	if err := w.findLeader(ctx); err != nil {
		return err
	}
	for n := range w.taskManagers {
		name := taskManagerName(n)
		config := binary.Config{
			Path: w.weir, Data: filepath.Join(w.dir, name), Kafka: w.brokers, Log: w.log, Env: w.env,
			Verb:   append([]string{"taskmanager", "--name", name, "--jobmanager", strings.Join(addresses, ","), "--slots", fmt.Sprint(taskManagerSlots)}, common...),
			Listen: listen[w.jobManagers+n],
		}
		if w.machines != nil {
			if err := w.machines.placeTask(&config, w.machines.tasks[n], checkpoints); err != nil {
				return err
			}
		}
		tm, err := binary.Start(ctx, config)
		if err != nil {
			return err
		}
		w.tasks = append(w.tasks, tm)
	}
	return nil
}

// startResources starts a ResourceManager in a process of its own, and gives the settings by which others find it.
func (w *world) startResources(ctx context.Context, common []string, checkpoints string) ([]string, error) {
	config := binary.Config{
		Path: w.weir, Data: filepath.Join(w.dir, resourceManagerName), Kafka: w.brokers, Log: w.log, Env: w.env, Up: "/healthz",
		Verb: append([]string{"resourcemanager"}, common...),
	}
	if err := w.machines.place(&config, w.machines.resources, checkpoints); err != nil {
		return nil, err
	}
	var err error
	w.resources, err = binary.Start(ctx, config)
	return append(common, "--resourcemanager", w.machines.reached(w.machines.resources)), err
}

// resourceManagerName is that of the one which is a process of its own.
const resourceManagerName = "rm"

func jobManagerName(n int) string  { return fmt.Sprintf("jm%d", n+1) }
func taskManagerName(n int) string { return fmt.Sprintf("tm%d", n+1) }

// addresses are where the JobManagers take connections of the cluster, and where each process, they first, listens for clients. They
// are found at once, when all other servers listen: a JobManager that stands by does not hold its address.
func (w *world) addresses() (jobs []string, clients [][]string, err error) {
	free, err := loopback.Free(w.jobManagers + 2*(w.jobManagers+w.taskManagers))
	if err != nil {
		return nil, nil, err
	}
	jobs, clients = free[:w.jobManagers], slices.Collect(slices.Chunk(free[w.jobManagers:], 2))
	if w.machines != nil {
		for n, h := range w.machines.jobs {
			jobs[n] = w.machines.reached(h)
		}
	}
	return jobs, clients, nil
}

// dataPlane is where a request goes: to the server, or to any TaskManager.
func (w *world) dataPlane(random *mathrand.Rand) string {
	if len(w.tasks) == 0 {
		return w.server.DataPlane
	}
	return w.tasks[random.IntN(len(w.tasks))].DataPlane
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
		for _, jm := range w.jobs {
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
	for _, jm := range w.jobs {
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
		dying = w.tasks[f.victim%len(w.tasks)]
		meanwhile = func() error { return w.killAgain(ctx, w.tasks[(f.victim+1)%len(w.tasks)], t) }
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
	dying := w.jobs[0]
	if dying == w.server {
		dying = w.jobs[1]
	}
	others := slices.DeleteFunc(slices.Clone(w.jobs), func(jm *binary.Server) bool { return jm == dying })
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
	all := slices.Concat(w.jobs, w.tasks)
	return all[n%len(all)]
}

// killAgain kills a process and starts it.
func (w *world) killAgain(ctx context.Context, s *binary.Server, t *tally) error {
	t.workerKills++
	return errors.Join(s.Kill(), s.Restart(ctx))
}
