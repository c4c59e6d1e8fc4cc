// Package hosthealth finds out which dependencies work for one process. See [Monitor].
//
// The ResourceManager compares the results of all TaskManagers, and moves tasks. A standby JobManager
// acts on a [Complaint] about the leader. docs/internals/host-health.md has the whole protocol.
package hosthealth

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/wire"
)

const (
	// Tick is the interval at which the owner of a Monitor calls Advance.
	Tick = time.Second
	// failAfter is how long a dependency may go without a successful check. It equals the time for
	// which a TaskManager may be silent.
	failAfter = 5 * time.Second
	// A check starts every checkInterval, or every Tick after a failure, and may take checkTimeout.
	checkInterval = 2 * time.Second
	checkTimeout  = failAfter - checkInterval
	// lateTick is the delay at which a tick shows that this process is short of CPU or was paused.
	// Such a tick counts for a quarter, because the checks are delayed too.
	lateTick = 100 * time.Millisecond

	// A dependency that has failed is recovering for firstRecovery. That doubles if it fails again
	// within maxRecovery, so that jobs do not follow a fault that comes and goes.
	firstRecovery = 20 * time.Second
	maxRecovery   = 10 * time.Minute

	// A dependency that has gone down flakyFailures times stays degraded for flakyFor after each time.
	// So a fault that pauses for a moment every few seconds counts as one that lasts.
	flakyFailures = 3
	flakyFor      = 6 * time.Second

	// aftermath is how long a request that began during a failure may stay blocked. S3 retries after 30 s.
	aftermath = 40 * time.Second

	// A check continues after it was last needed: briefly to bridge a restart of the job, and for
	// longer after a failure, to bridge a change of the leader.
	keepWorking = 10 * time.Second
	keepFailed  = time.Minute
)

// Watch reports the result of each check of a dependency until ctx ends. An error that wraps
// router.ErrPartial means wire.Degraded. It returns early if there is nothing to check.
type Watch func(ctx context.Context, report func(error))

// Poll returns a Watch that calls check at regular intervals.
func Poll(check func(context.Context) error) Watch {
	return func(ctx context.Context, report func(error)) {
		for {
			began, interval := time.Now(), checkInterval
			err := Try(ctx, check)
			if ctx.Err() != nil {
				return
			}
			report(err)
			if err != nil {
				interval = Tick
			}
			if !backoff.Sleep(ctx, interval-time.Since(began)) {
				return
			}
		}
	}
}

var errNoResponse = errors.New("no response")

// Try calls check with the time limit of a check.
func Try(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := check(ctx)
	// Clients wrap the timeout in text that says nothing more, unless they append an earlier error.
	if err != nil && ctx.Err() != nil && strings.HasSuffix(err.Error(), ctx.Err().Error()) {
		return errNoResponse
	}
	return err
}

// Target is a dependency to monitor.
type Target struct {
	Key   string
	Watch Watch
	// Fault describes it. Its Cause is the start of a sentence that the last error completes.
	Fault wire.Fault
}

// Monitor applies one rule to every dependency: it is down if no check has succeeded for 5 seconds.
// A check that fails, is too slow or never returns thus has the same effect, and an error only
// supplies the cause. The zero value is ready, and it is safe for concurrent use.
type Monitor struct {
	mu      sync.Mutex
	entries map[string]*entry
}

type entry struct {
	Target
	stop   context.CancelFunc
	needed time.Time

	// These are the times since the last complete and the last partial success, counted in ticks.
	sinceWorking, sinceDegraded time.Duration

	reported bool  // a check has returned
	err      error // of the last one
	failed   time.Time
	failures int // incidents with less than maxRecovery between them
}

// Need starts to check a dependency, or keeps doing so. The checks end with ctx. Their goroutine is
// not joined, because a call to a hung mount cannot be interrupted.
func (m *Monitor) Need(ctx context.Context, t Target) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[t.Key]; e != nil {
		e.needed = time.Now()
		return
	}
	ctx, stop := context.WithCancel(ctx)
	e := &entry{Target: t, stop: stop, needed: time.Now(), sinceWorking: checkInterval, sinceDegraded: checkInterval}
	if m.entries == nil {
		m.entries = map[string]*entry{}
	}
	m.entries[t.Key] = e
	go func() {
		t.Watch(ctx, func(err error) { m.report(e, err) })
		m.mu.Lock()
		defer m.mu.Unlock()
		e.Watch = nil
	}()
}

func (m *Monitor) report(e *entry, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e.reported, e.err = true, err
	if err == nil {
		e.sinceWorking = 0
	}
	if err == nil || errors.Is(err, router.ErrPartial) {
		e.sinceDegraded = 0
	}
}

// Advance counts a tick that was due at the given time, and ends the checks that are no longer needed.
func (m *Monitor) Advance(due time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, step := time.Now(), Tick
	if now.Sub(due) >= lateTick {
		step /= 4
	}
	for key, e := range m.entries {
		was := e.overdue()
		e.sinceWorking += step
		e.sinceDegraded += step
		if e.overdue() {
			e.noteFailure(now, !was)
		}
		keep := keepWorking
		if e.recovering() || now.Sub(e.failed) < aftermath {
			keep = keepFailed
		}
		if now.Sub(e.needed) > keep {
			e.stop()
			delete(m.entries, key)
		}
	}
}

func (e *entry) noteFailure(now time.Time, begins bool) {
	if now.Sub(e.failed) > maxRecovery {
		e.failures = 0
	}
	if begins {
		e.failures++
	}
	e.failed = now
}

func (e *entry) recovering() bool {
	return time.Since(e.failed) < backoff.Delay(firstRecovery, maxRecovery, e.failures)
}

func (e *entry) overdue() bool { return e.sinceWorking >= failAfter && e.Watch != nil }

func (e *entry) flaky() bool { return e.failures >= flakyFailures && time.Since(e.failed) < flakyFor }

func (e *entry) condition() wire.Condition {
	switch {
	case e.overdue() && e.sinceDegraded >= failAfter:
		return wire.Down
	case e.overdue() || e.flaky():
		return wire.Degraded
	}
	return wire.Working
}

func (e *entry) check() wire.Check {
	c := wire.Check{Key: e.Key, Condition: e.condition()}
	if c.Condition == wire.Working {
		c.Recovering = e.recovering()
		return c
	}
	cause := e.err
	if cause == nil && !e.overdue() {
		cause = errors.New("it keeps failing for seconds at a time")
	} else if cause == nil {
		cause = errNoResponse
	}
	c.Fault = e.Fault
	c.Fault.Cause += ": " + cause.Error()
	return c
}

// Checks returns the state of the dependencies, by key. It omits one whose checks have stopped
// succeeding but that is not down yet, because that says nothing either way.
func (m *Monitor) Checks() (checks []wire.Check) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(m.entries)) {
		if e := m.entries[key]; e.passing() || e.condition() != wire.Working {
			checks = append(checks, e.check())
		}
	}
	return checks
}

// Problem returns why a dependency is down or keeps going down, or "".
func (m *Monitor) Problem(key string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.entries[key]; e != nil && (e.condition() == wire.Down || e.flaky() && !errors.Is(e.err, router.ErrPartial)) {
		return e.check().Fault.Cause
	}
	return ""
}

// passing reports whether the last check has succeeded, and the next is not overdue.
func (e *entry) passing() bool {
	return e.reported && e.err == nil && e.sinceWorking <= checkInterval+Tick
}

// Passing reports whether the last check of a dependency has succeeded, and the next is not overdue.
func (m *Monitor) Passing(key string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[key]
	return e != nil && e.passing()
}

// Troubled reports whether one of the dependencies is failing or has failed recently.
func (m *Monitor) Troubled(among func(key string) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, e := range m.entries {
		if among(key) && (e.err != nil || time.Since(e.failed) < aftermath) {
			return true
		}
	}
	return false
}
