package main

import (
	"context"
	"time"

	"github.com/weir-run/weir/tools/internal/bench/machine"
)

// reading is what meters showed at one time. CPU is in seconds.
type reading struct {
	at       time.Time
	done     int64   // records of the output that are committed
	cpu      float64 // of the system, user and kernel, all threads, children that ended included
	resident float64 // bytes of the system
	busy     float64 // of the whole machine
	stolen   float64 // what the hypervisor gave to others
}

// meters reads those of the machine, and the sums for some processes.
func meters(pids ...int) (reading, error) {
	r := reading{at: time.Now()}
	for _, pid := range pids {
		used, err := machine.Used(pid)
		if err != nil {
			return reading{}, err
		}
		r.cpu += used.CPU
		r.resident += used.Resident
	}
	r.busy, r.stolen = machine.Spent()
	return r, nil
}

// pause waits, because load has a schedule and offsets are asked for.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
