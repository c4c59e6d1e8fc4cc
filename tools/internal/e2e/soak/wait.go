package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// stallLimit is the longest wait for any result or operation. It allows for two overlapping
	// faults on a fully loaded machine.
	stallLimit   = 4 * time.Minute
	pollInterval = 500 * time.Millisecond
)

// errWrong marks an error that must not be retried.
var errWrong = errors.New("wrong response")

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// eventually repeats try until it succeeds, returns errWrong, or has failed for stallLimit.
func eventually(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil || errors.Is(err, errWrong) {
			return err
		}
		if time.Since(began) > stallLimit {
			return fmt.Errorf("stalled for %v: %w", stallLimit, err)
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// every repeats step, with a pause, until it fails or ctx ends.
func every(ctx context.Context, pause time.Duration, step func(context.Context) error) error {
	for {
		if err := step(ctx); err != nil {
			return err
		}
		if err := sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// until repeats step, with a pause, until it fails or stop is closed. It completes at least one.
func until(ctx context.Context, stop <-chan struct{}, pause time.Duration, step func(context.Context) error) error {
	for {
		if err := step(ctx); err != nil {
			return err
		}
		select {
		case <-stop:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}

// inOrder runs steps until one fails.
func inOrder(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}
