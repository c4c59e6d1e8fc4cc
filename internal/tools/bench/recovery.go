package main

import (
	"context"
	"fmt"
	"time"
)

// crash is a kill of the server under load and its start right behind.
type crash struct {
	killed  time.Time
	started time.Time // the process is gone, and another begins
	ready   time.Time
}

func (c *crash) strike(ctx context.Context, l *load) error {
	c.killed = time.Now()
	if err := l.server.Kill(); err != nil {
		return err
	}
	c.started = time.Now()
	if err := l.server.Restart(ctx); err != nil {
		return err
	}
	c.ready = time.Now()
	return nil
}

// output is when records came that were scheduled behind the kill.
func (c *crash) output(found *timing) (time.Time, error) {
	took := found.after(c.killed)
	if took == 0 {
		return time.Time{}, fmt.Errorf("no silence follows the kill at %v", c.killed)
	}
	return c.killed.Add(took), nil
}

// recovery kills the server under load and starts it again at once.
func (b *bench) recovery(ctx context.Context) error {
	var c crash
	j := job{name: "recovery", parallelism: 2, interval: "auto", delivery: "exactly-once", kafka: true}
	found, err := b.timed(ctx, j, b.usual(), c.strike)
	if err != nil {
		return err
	}
	first, err := c.output(found)
	if err != nil {
		return err
	}
	b.add("recovery: kill -9 to the first committed record of later input, 10 k records/s", first.Sub(c.killed).Seconds()*1e3, "ms", "<= 700")
	b.add("recovery: kill -9 to ready", c.ready.Sub(c.killed).Seconds()*1e3, "ms", "")
	return nil
}
