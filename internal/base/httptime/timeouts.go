// Package httptime has the timeouts of a process's HTTP listeners, and parses Retry-After.
package httptime

import (
	"cmp"
	"context"
	"time"
)

// The defaults of Timeouts.
const (
	DefaultRead = 10 * time.Second
	DefaultIdle = 2 * time.Minute
)

// Timeouts reach the listeners, and every handler that reads a body, through their context.
type Timeouts struct {
	Read time.Duration // for a client to send an invocation
	Idle time.Duration // for a connection between requests
}

type timeoutsKey struct{}

// With returns a context for running listeners.
func With(ctx context.Context, t Timeouts) context.Context {
	return context.WithValue(ctx, timeoutsKey{}, t)
}

// From returns the timeouts of ctx, with defaults for those that are not set.
func From(ctx context.Context) Timeouts {
	t, _ := ctx.Value(timeoutsKey{}).(Timeouts)
	return Timeouts{Read: cmp.Or(t.Read, DefaultRead), Idle: cmp.Or(t.Idle, DefaultIdle)}
}
