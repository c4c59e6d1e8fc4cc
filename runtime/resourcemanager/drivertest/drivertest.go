// Package drivertest is the conformance suite for resourcemanager.Driver. It owns the TaskManagers
// that it starts, which may be fakes.
package drivertest

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/weir-run/weir/runtime/resourcemanager"
)

// Platform lets the suite observe a driver's TaskManagers independently of the driver.
type Platform struct {
	// Open returns a new driver for the platform.
	Open func() resourcemanager.Driver
	// Await blocks until the named TaskManager is running, or stopped if running is false.
	Await func(name string, running bool)
	// Begun returns how many times the named TaskManager has started.
	Begun func(name string) int
}

// Run checks a driver against the contract. open must return an empty platform.
func Run(t *testing.T, open func(t *testing.T) Platform) {
	for _, test := range []struct {
		name string
		run  func(s subject)
	}{
		{"ATaskManagerStartsAndStops", startsAndStops},
		{"OneThatRunsIsNotStartedAgain", startsOnce},
		{"OneThatDoesNotRunNeedNoStop", stopsNone},
		{"AnotherDriverFindsWhatRuns", findsOthers},
		{"SeveralStartAndStopAtOnce", severalAtOnce},
		{"AnEndedContextEndsEverything", endedContext},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := open(t)
			test.run(subject{t, p, p.Open()})
		})
	}
}

type subject struct {
	*testing.T
	Platform
	resourcemanager.Driver
}

func (s subject) start(name string) {
	s.Helper()
	if err := s.Start(s.Context(), name); err != nil {
		s.Fatalf("start %s: %v", name, err)
	}
	s.Await(name, true)
}

func (s subject) stop(name string) {
	s.Helper()
	if err := s.Stop(s.Context(), name); err != nil {
		s.Fatalf("stop %s: %v", name, err)
	}
	s.Await(name, false)
}

func (s subject) began(name string, want int) {
	s.Helper()
	if got := s.Begun(name); got != want {
		s.Errorf("%d have begun as %s; want %d", got, name, want)
	}
}

func startsAndStops(s subject) {
	for life := 1; life <= 2; life++ {
		s.start("tm-1")
		s.began("tm-1", life)
		s.stop("tm-1")
	}
	s.began("tm-2", 0)
}

func startsOnce(s subject) {
	s.start("tm-1")
	s.start("tm-1")
	s.began("tm-1", 1)
	s.stop("tm-1")
}

func stopsNone(s subject) {
	s.stop("tm-1")
	s.start("tm-1")
	s.stop("tm-2")
	s.Await("tm-1", true)
	s.stop("tm-1")
	s.stop("tm-1")
}

func findsOthers(s subject) {
	s.start("tm-1")
	s.Driver = s.Open()
	s.start("tm-1")
	s.began("tm-1", 1)
	s.stop("tm-1")
}

func severalAtOnce(s subject) {
	names := []string{"tm-1", "tm-2", "tm-3", "tm-4"}
	for _, running := range []bool{true, false} {
		do := s.Stop
		if running {
			do = s.Start
		}
		errs := make([]error, len(names))
		var calls sync.WaitGroup
		for i, name := range names {
			calls.Go(func() { errs[i] = do(s.Context(), name) })
		}
		calls.Wait()
		if err := errors.Join(errs...); err != nil {
			s.Fatal(err)
		}
		for _, name := range names {
			s.Await(name, running)
		}
	}
}

func endedContext(s subject) {
	ctx, cancel := context.WithCancel(s.Context())
	cancel()
	if err := s.Start(ctx, "tm-1"); err == nil {
		s.Error("start: no error")
	}
	s.began("tm-1", 0)
	s.start("tm-1")
	if err := s.Stop(ctx, "tm-1"); err == nil {
		s.Error("stop: no error")
	}
	s.stop("tm-1")
}
