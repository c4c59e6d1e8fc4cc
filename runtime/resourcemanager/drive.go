package resourcemanager

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// driveLimit is the timeout of one driver call. The call may wait for a platform, and a stopping
// TaskManager has 30 seconds to hand over its tasks.
const driveLimit = time.Minute

type driven struct {
	order
	err error
}

// drive executes an order and sends the result to Run.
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

// Dismiss stops all TaskManagers of the fleet, including disconnected ones. Call it after Run, and
// only if no other ResourceManager will take over, since that one would adopt them.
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
