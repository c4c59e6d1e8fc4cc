package router

import "time"

// FetchDelayer is an Ingress that can save CPU by fetching a steady stream in larger pieces.
type FetchDelayer interface {
	// DelayFetches lets an ingress that has caught up wait for up to gap between two fetches, but not
	// beyond until. It should fetch at whole gaps before until, because those times precede the job's
	// checkpoints. Each call replaces the last, also for a wait in progress. Any goroutine may call it.
	DelayFetches(gap time.Duration, until time.Time)
}
