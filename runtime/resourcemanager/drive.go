package resourcemanager

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// driveLimit is how long a driver may take for one order: what it runs may wait for a platform, and a TaskManager that ends has
// half a minute to move its tasks.
const driveLimit = time.Minute

// driven is an order that a driver is done with.
type driven struct {
	order
	err error
}

// drive has the driver follow an order, and tells Run.
func (m *Manager) drive(ctx context.Context, o order) {
	m.log.Info("scaling TaskManagers", "order", o.verb(), "taskmanager", o.name, "why", o.why)
	err := m.fleet.follow(ctx, o)
	if err != nil && ctx.Err() == nil {
		m.log.Warn("driver operation failed; retrying later", "order", o.verb(), "taskmanager", o.name, "err", err)
	}
	select {
	case m.driven <- driven{order: o, err: err}:
	case <-ctx.Done():
	}
}

func (o order) verb() string {
	if o.stop {
		return "stop"
	}
	return "start"
}

func (f *fleet) follow(ctx context.Context, o order) error {
	ctx, cancel := context.WithTimeout(ctx, driveLimit)
	defer cancel()
	if o.stop {
		return f.Driver.Stop(ctx, o.name)
	}
	return f.Driver.Start(ctx, o.name)
}

// Dismiss stops all TaskManagers of the fleet, also those whose connection has ended before. It is called after Run, when no other
// ResourceManager is to follow: the next one would find them.
func (m *Manager) Dismiss(ctx context.Context) error {
	if m.fleet == nil {
		return nil
	}
	names := m.fleet.living()
	errs := make([]error, len(names))
	var calls sync.WaitGroup
	for i, name := range names {
		calls.Go(func() {
			if err := m.fleet.follow(ctx, order{name: name, stop: true}); err != nil {
				errs[i] = fmt.Errorf("stop taskmanager %s: %w", name, err)
			}
		})
	}
	calls.Wait()
	return errors.Join(errs...)
}
