package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/tools/internal/bench/calls"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	pinnedRuns    = 10_000
	pinnedClients = 64
	pinnedGuest   = "pinned.wasm"
)

func pinnedVersion(n int) string { return fmt.Sprintf("pinned-version-%04d", n) }

// pinned compares the memory of waiting runs on many old modules with that of the same runs on one.
func (b *bench) pinned(ctx context.Context) error {
	if b.modules < 2 || b.modules > 1000 {
		return fmt.Errorf("-modules %d: want 2 to 1000", b.modules)
	}
	path := filepath.Join(b.dir, pinnedGuest)
	if err := guest.Build(ctx, path, "./tools/internal/bench/guest/pinned"); err != nil {
		return err
	}
	module, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var active, rested [2]float64
	for i, modules := range []int{1, b.modules} {
		if active[i], rested[i], err = b.pinnedMemory(ctx, module, modules); err != nil {
			return fmt.Errorf("%d modules: %w", modules, err)
		}
		b.add(fmt.Sprintf("pinned: memory with %d waiting runs on %d old modules", pinnedRuns, modules), rested[i]/1e6, "MB", "")
	}
	name := fmt.Sprintf("pinned: memory with %d old modules against one, ", b.modules)
	b.add(name+"right after every run was activated", active[1]/active[0], "x", "")
	b.add(name+"while the runs wait", rested[1]/rested[0], "x", "<= 1.5")
	return nil
}

// pinnedMemory spreads the runs over so many modules, deploys one more, and activates every run. It
// returns the server's memory right after that, and after a rest.
func (b *bench) pinnedMemory(ctx context.Context, module []byte, modules int) (active, rested float64, err error) {
	j := job{name: fmt.Sprint("pinned-", modules), parallelism: 2, interval: "auto", guest: pinnedGuest}
	s, err := b.server(ctx, j.name)
	if err != nil {
		return 0, 0, err
	}
	defer b.end(s)
	for n := range modules + 1 {
		version := bytes.ReplaceAll(module, []byte(pinnedVersion(0)), []byte(pinnedVersion(n)))
		if err := os.WriteFile(filepath.Join(b.dir, pinnedGuest), version, 0o644); err != nil {
			return 0, 0, err
		}
		if err := b.deploy(ctx, s, j); err != nil {
			return 0, 0, err
		}
		if n == modules {
			break
		}
		if err := activatePinned(ctx, s, j, n, modules, true); err != nil {
			return 0, 0, err
		}
	}
	for n := range modules {
		if err := activatePinned(ctx, s, j, n, modules, false); err != nil {
			return 0, 0, err
		}
	}
	active, activeErr := machine.Proportional(s.PID())
	pause(ctx, 2*idleTime)
	rested, err = machine.Proportional(s.PID())
	return active, rested, errors.Join(activeErr, err)
}

// activatePinned checks that the runs of module n are on that module, and optionally starts them first.
func activatePinned(ctx context.Context, s *binary.Server, j job, n, modules int, start bool) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: pinnedClients}}
	defer client.CloseIdleConnections()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(pinnedClients)
	for run := n; run < pinnedRuns; run += modules {
		group.Go(func() error {
			key := fmt.Sprint(run)
			if start {
				if err := post(ctx, client, s.DataPlane+j.path("start", key), ""); err != nil {
					return err
				}
			}
			got, err := calls.Post(ctx, client, s.DataPlane+j.path("wait", key)+"/update.version", "")
			if err == nil && got != pinnedVersion(n) {
				return fmt.Errorf("run %d is on %s, want %s", run, got, pinnedVersion(n))
			}
			return err
		})
	}
	return group.Wait()
}
