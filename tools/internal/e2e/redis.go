package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/testenv/redisserver"
)

const (
	// sentinelState is the backend of state in Redis, on a master and its replica with a Sentinel, and clusterState that on a Redis Cluster, of
	// which one master has a replica.
	sentinelState = "redis-sentinel"
	clusterState  = "redis-cluster"
	// redisPause is how long Redis stands still, is full, or is dead, when nothing takes its place: some epochs.
	redisPause = 2 * time.Second
	// fillEvery is how many faults lie between two times at which Redis is full.
	fillEvery = 4
)

// replicated is a Redis in which a replica takes the place of a master.
type replicated interface {
	Master() (*redisserver.Server, error)
	Replaced(ctx context.Context, gone *redisserver.Server) error
	Settle(ctx context.Context) error
	Stop() error
}

// startRedis brings a Redis for the state of the job to be in.
func (w *world) startRedis(ctx context.Context) (err error) {
	dir := filepath.Join(w.dir, "redis")
	switch w.redis {
	case sentinelState:
		say("starting Redis, a replica and a Sentinel")
		watched, err := redisserver.StartWatched(ctx, dir)
		if err != nil {
			return err
		}
		w.replicated = watched
		w.env = append(w.env, "WEIR_REDIS=redis+sentinel://"+watched.Sentinel.Address+"/"+redisserver.MasterName)
		return nil
	case clusterState:
		say("starting a Redis Cluster of 4 servers")
		cluster, err := redisserver.StartCluster(ctx, dir)
		if err != nil {
			return err
		}
		w.replicated = cluster
		w.env = append(w.env, "WEIR_REDIS=redis+cluster://"+cluster.Servers[1].Address)
		return nil
	}
	say("starting Redis")
	if w.store, err = redisserver.Start(ctx, dir); err != nil {
		return err
	}
	w.env = append(w.env, "WEIR_REDIS="+w.store.Address)
	return nil
}

// strikeRedis makes the next of its faults: it dies and comes back with its data, it forgets everything, or it stands still. Where there is
// a replica, that has taken its place when it comes back.
func (w *world) strikeRedis(ctx context.Context, t *tally) (err error) {
	master, lasts, settle := w.store, func() error { return pause(ctx, redisPause) }, func() error { return nil }
	switch {
	case w.replicated != nil:
		if master, err = w.replicated.Master(); err != nil {
			return err
		}
		lasts = func() error {
			t.redisFailovers++ // or the run fails
			return w.replicated.Replaced(ctx, master)
		}
		settle = func() error { return w.replicated.Settle(ctx) }
	case w.store == nil:
		return nil
	}
	t.redisFaults++
	switch t.redisFaults % 3 {
	case 0:
		return errors.Join(master.Pause(), lasts(), master.Resume(), settle())
	case 1:
		return errors.Join(master.Kill(), lasts(), master.Restart(ctx), settle())
	}
	return master.Order("FLUSHALL")
}

// fillRedis leaves it no room, until it has refused a write of the job and for some attempts more. Inputs have to be on their way: a job at
// rest writes nothing.
func (w *world) fillRedis(ctx context.Context, t *tally) (err error) {
	master := w.store
	if w.replicated != nil {
		if master, err = w.replicated.Master(); err != nil {
			return err
		}
	}
	if err := errors.Join(master.Order("CONFIG", "RESETSTAT"), master.Order("CONFIG", "SET", "maxmemory", "1")); err != nil {
		return err
	}
	err = w.await(ctx, func() (bool, error) {
		refusals, err := master.Command("INFO", "errorstats")
		return strings.Contains(refusals, "errorstat_OOM"), errors.Join(err, w.supervise(ctx))
	})
	if err != nil {
		return fmt.Errorf("wait for a write that a full redis refuses: %w", err)
	}
	t.redisFills++
	return errors.Join(pause(ctx, redisPause), master.Order("CONFIG", "SET", "maxmemory", "0"))
}
