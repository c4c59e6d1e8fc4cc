package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	// settleTime lets idle tasks release their instances and connections.
	settleTime = 30 * time.Second
	idleTime   = time.Minute
)

var errWrongCount = errors.New("wrong count")

// cpuOf returns the CPU milliseconds that a process and its children use during work.
func cpuOf(pid int, work func() error) (float64, error) {
	before, err := machine.ExactCPU(pid)
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := machine.ExactCPU(pid)
	return milliseconds(after - before), err
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(q*float64(len(values)))]
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// retry repeats an attempt until it succeeds, finds a wrong count, or has failed for waitLimit.
func retry(ctx context.Context, pause time.Duration, attempt func() error) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	for {
		err := attempt()
		if err == nil || errors.Is(err, errWrongCount) || sleep(ctx, pause) != nil {
			return err
		}
	}
}
