package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/weir-run/weir/internal/testenv/binary"
)

// nextSuffix marks the link to the binary that the upgrade installs.
const nextSuffix = ".next"

// installOldRelease makes w.weir a link to the old binary, and gives the job the old guest.
func (w *world) installOldRelease() error {
	old, errOld := filepath.Abs(w.upgradeFrom)
	next, errNext := filepath.Abs(w.weir)
	module, errModule := os.ReadFile(filepath.Join(old, guestFile))
	w.weir = filepath.Join(w.dir, "installed-weir")
	return errors.Join(errOld, errNext, errModule,
		os.Symlink(filepath.Join(old, "weir"), w.weir),
		os.Symlink(next, w.weir+nextSuffix),
		os.WriteFile(filepath.Join(w.job(), guestFile), module, 0o600))
}

// proveUpgrade follows the procedure in docs/cluster.md: TaskManagers, standbys, then the leader.
func (w *world) proveUpgrade(ctx context.Context) error {
	if err := os.Rename(w.weir+nextSuffix, w.weir); err != nil {
		return err
	}
	var steps []scenarioStep
	restart := func(name string, process *binary.Server) {
		steps = append(steps, scenarioStep{"upgrade " + name, func(ctx context.Context) error {
			return errors.Join(process.Stop(), process.Restart(ctx), w.findLeader(ctx), w.waitRunning(ctx))
		}})
	}
	for n, process := range w.tasks {
		restart(taskManagerName(n), process)
	}
	for _, process := range w.jobs {
		if process != w.server {
			restart("a standby", process)
		}
	}
	restart("the leader", w.server)
	steps = append(steps, scenarioStep{"rescale", func(ctx context.Context) error { return w.rescale(ctx, w.parallelism+1) }})
	return w.proveScenario(ctx, steps, w.readBack)
}
