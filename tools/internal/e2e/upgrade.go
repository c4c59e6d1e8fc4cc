package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weir-run/weir/internal/testenv/binary"
)

// installOldRelease selects the old binary, and gives the job the old guest.
func (w *world) installOldRelease() error {
	old, errOld := filepath.Abs(w.upgradeFrom)
	next, errNext := filepath.Abs(w.weir)
	module, errModule := os.ReadFile(filepath.Join(old, guestFile))
	w.weir, w.upgradeTo = filepath.Join(old, "weir"), next
	return errors.Join(errOld, errNext, errModule, os.WriteFile(filepath.Join(w.job(), guestFile), module, 0o600))
}

// upgrade is a rolling upgrade in progress.
type upgrade struct {
	*world
}

// proveUpgrade follows the procedure in docs/upgrading.md, or upgrades the JobManagers first. After the
// first TaskManager, it tests the mixed cluster.
func (w *world) proveUpgrade(ctx context.Context) error {
	u := &upgrade{w}
	var first, second []scenarioStep
	for n, process := range w.cluster.TaskManagers {
		if first = append(first, u.replace(binary.TaskManager.Name(n), process)); n == 0 {
			first = append(first, u.mixedSteps()...)
		}
	}
	for _, process := range w.cluster.JobManagers {
		if process != w.server {
			second = append(second, u.replace("a standby", process))
		}
	}
	if second = append(second, u.replace("the leader", w.server)); w.jobManagersFirst {
		first, second = second, first
	}
	return w.proveScenario(ctx, append(slices.Concat(first, second), u.scale(clusterParallelism+1)), w.readBack)
}

// mixedSteps give every TaskManager a task, so that messages and barriers cross between releases.
// Each release then restores files that were compacted in the mixed cluster.
func (u *upgrade) mixedSteps() []scenarioStep {
	kill := func(name string, process *binary.Server) scenarioStep {
		return scenarioStep{"kill " + name + " after a compaction", func(ctx context.Context) error {
			if err := u.awaitCompaction(ctx); err != nil {
				return err
			}
			return errors.Join(process.Kill(), u.restart(ctx, process))
		}}
	}
	return []scenarioStep{
		u.scale(len(u.cluster.TaskManagers)*taskManagerSlots - 1),
		kill("an old TaskManager", u.cluster.TaskManagers[1]),
		kill("the new TaskManager", u.cluster.TaskManagers[0]),
		u.scale(clusterParallelism),
	}
}

func (u *upgrade) scale(parallelism int) scenarioStep {
	return scenarioStep{fmt.Sprint("rescale to ", parallelism), func(ctx context.Context) error { return u.rescale(ctx, parallelism) }}
}

func (u *upgrade) replace(name string, process *binary.Server) scenarioStep {
	return scenarioStep{"upgrade " + name, func(ctx context.Context) error {
		process.SetPath(u.upgradeTo)
		return errors.Join(process.Stop(), u.restart(ctx, process))
	}}
}

// restart starts a process with its release. Later commands use the release of the leader.
func (u *upgrade) restart(ctx context.Context, process *binary.Server) error {
	return errors.Join(process.Restart(ctx), u.findLeader(ctx), u.waitRunning(ctx))
}

// awaitCompaction waits for a new compacted file, and then for output of a later checkpoint.
func (u *upgrade) awaitCompaction(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*stall)
	defer cancel()
	pattern := filepath.Join(u.dir, "checkpoints", "jobs", "*", "base", "[^.]*")
	before, err := filepath.Glob(pattern)
	if err == nil {
		err = u.await(ctx, func() (bool, error) {
			files, err := filepath.Glob(pattern)
			return slices.ContainsFunc(files, func(name string) bool { return !slices.Contains(before, name) }), err
		})
	}
	if err != nil {
		return fmt.Errorf("wait for a compaction: %w", err)
	}
	enough := u.came.Load() + int64(u.rate)
	return u.await(ctx, func() (bool, error) { return u.came.Load() > enough, nil })
}
