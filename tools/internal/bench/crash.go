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
