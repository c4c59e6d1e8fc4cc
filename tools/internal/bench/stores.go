package main

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/redisserver"
)

const (
	// cachedKeys fit into what a task keeps of its state in Redis, and sparseKeys are ten times what does.
	cachedKeys = 100_000
	sparseKeys = 7_000_000
	// heldShare is which part of its state a task with state on disk has memory for.
	heldShare = 10
)

// stores drains topics with state in memory, in Redis and on disk; with large state on disk alone.
func (b *bench) stores(ctx context.Context) error {
	if b.large {
		return b.storesOf(ctx, nil)
	}
	redis, err := redisserver.Start(ctx, filepath.Join(b.dir, "redis"))
	if err != nil {
		return err
	}
	defer func() {
		if err := redis.Stop(); err != nil {
			b.log.Warn("redis did not stop", "err", err)
		}
	}()
	return b.storesOf(ctx, []string{"WEIR_REDIS=" + redis.Address})
}

// storesOf is stores with the settings of a server whose state is in Redis.
func (b *bench) storesOf(ctx context.Context, inRedis []string) error {
	perCPU := map[string]float64{} // by backend, with cachedKeys
	for _, run := range []struct {
		backend, function string
		keys              int64
		env               []string
		text, target      string
	}{
		{functions.MemoryState, "count", cachedKeys, nil, "in memory", ""},
		{functions.RedisState, "count", cachedKeys, inRedis, "in Redis, all cached", ""},
		{functions.RedisState, "count", sparseKeys, inRedis, "in Redis, a tenth cached", ">= 150000"},
		{functions.DiskState, "count", b.keys, nil, "on disk, all in memory", ">= 270000"},
		{functions.DiskState, "keep", b.held, b.littleMemory(), "of 91 bytes on disk, memory for a tenth", ">= 180000"},
	} {
		if b.large && run.function != "keep" {
			continue
		}
		j := job{
			name: fmt.Sprintf("stores-%s-%s-%d", run.backend, run.function, run.keys), parallelism: 1, interval: "1s", delivery: "exactly-once", kafka: true,
			function: run.function, backend: run.backend, env: run.env,
		}
		found, err := b.holding(run.keys).fillAndDrain(ctx, j, held(run.keys))
		if err != nil {
			return fmt.Errorf("state %s: %w", run.text, err)
		}
		b.add(fmt.Sprintf("stores: kafka to kafka, %d keys with state %s, records per CPU-second of weir", run.keys, run.text), found.perCPU, "1/s", run.target)
		if run.keys == cachedKeys {
			perCPU[run.backend] = found.perCPU
		}
	}
	if !b.large {
		b.add("stores: throughput with state in Redis, all cached, against memory", perCPU[functions.RedisState]/perCPU[functions.MemoryState], "", ">= 0.7")
	}
	return nil
}

// holding is b with records enough for a topic that held fills: all keys are there when the part begins that is measured.
func (b *bench) holding(keys int64) *bench {
	one := *b
	one.records = max(b.records, int64(float64(keys)/steadyFrom))
	return &one
}

// littleMemory has a server keep a tenth of the large state in memory.
func (b *bench) littleMemory() []string {
	return []string{fmt.Sprintf("WEIR_STATE_MEMORY=%dKiB", b.held*userBytes/heldShare>>10)}
}
