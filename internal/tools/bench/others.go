package main

import (
	"context"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/tools/bench/machine"
)

const (
	// calmShare is how much of the processors other machines may take in a calm second, in percent: a tick or two of each core
	// goes to them even where nothing disturbs.
	calmShare = 2
	// calmSeconds is how many calm seconds it takes to tell a p99 of them.
	calmSeconds = 10
)

// others is what other machines took of this one during a load, and so tells the part in which it belonged to the run: a second counts when other machines took next to
// nothing in it and in the one before, whose queues it inherits. What is chosen depends on others alone, not on latencies.
type others struct {
	shares []float64 // that others took, by second of what is measured, in percent of all processors
}

// follow notes what others take, second by second, for so long as d from start on.
func (o *others) follow(ctx context.Context, start time.Time, d time.Duration) {
	pause(ctx, time.Until(start))
	for n := 1; n <= int(d/time.Second) && ctx.Err() == nil; n++ {
		took := machine.OthersShare()
		pause(ctx, time.Until(start.Add(time.Duration(n)*time.Second)))
		o.shares = append(o.shares, took())
	}
}

// calm is what bySecond holds of calm seconds, and how many these are.
func (o *others) calm(bySecond [][]float64) (*timing, int) {
	found, seconds := &timing{}, 0
	before := 0.0
	for n, share := range o.shares {
		if n < len(bySecond) && share <= calmShare && before <= calmShare {
			found.millis = append(found.millis, bySecond[n]...)
			seconds++
		}
		before = share
	}
	slices.Sort(found.millis)
	return found, seconds
}
