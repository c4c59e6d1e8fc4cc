package apiclient

import (
	"context"
	"time"
)

// PollInterval suits changes that take milliseconds.
const PollInterval = 20 * time.Millisecond

// Poll calls ask until it returns true or an error, or until limit has passed.
func Poll(ctx context.Context, limit, interval time.Duration, ask func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ticks := time.NewTicker(interval)
	defer ticks.Stop()
	for {
		if yes, err := ask(); yes || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticks.C:
		}
	}
}
