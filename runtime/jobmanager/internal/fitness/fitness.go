// Package fitness decides whether the leading JobManager can do its work. See [Leader].
package fitness

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
	"github.com/weir-run/weir/runtime/internal/hosthealth"
	"github.com/weir-run/weir/runtime/internal/wire"
	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// pingLifetime is how long a Ping counts. A TaskManager sends one every 2 s.
	pingLifetime = 3 * time.Second
	// aloneAfter is how long TaskManagers may take to report the start of a common storage outage.
	aloneAfter = 5 * time.Second
	// memberLifetime is how long a TaskManager counts as a member after its last Ping.
	memberLifetime = time.Minute
	// complaintLifetime is how long a complaint is left for a standby. Its author may have died.
	complaintLifetime = 30 * time.Second
	// complaintMemory covers the time until a TaskManager renews a complaint that has expired.
	complaintMemory = 15 * time.Second
)

// Leader checks the storage, responds to the TaskManagers' pings, and plays the leader's part for a
// [hosthealth.Complaint]. It never gives up the leadership by itself, because there may be no better
// JobManager. Its methods are safe for concurrent use.
type Leader struct {
	Number     uint64 // of the leadership
	Storage    checkpoint.Storage
	Log        *slog.Logger
	SlowWrites func() bool // reports whether a commit is slow or has just failed

	monitor hosthealth.Monitor

	mu        sync.Mutex // guards the fields below
	pings     map[string]ping
	complaint hosthealth.Complaint // the last one that was not dismissed
	aloneFor  time.Duration
	commonAt  time.Time // the last tick at which no host could read the storage
	firstSeen time.Time
	lastSeen  time.Time
	read      bool // false before the first read, which can only find a complaint about a predecessor
}

type ping struct {
	wire.Ping
	at time.Time
}

// Run runs the checks until ctx ends.
func (l *Leader) Run(ctx context.Context) {
	reads := hosthealth.Target{Key: wire.DependencyStorage, Fault: hosthealth.StorageFault("the JobManager", "read"), Watch: l.watchComplaints}
	writes := hosthealth.Writes(l.Storage, "the JobManager")
	ticker := time.NewTicker(hosthealth.Tick)
	defer ticker.Stop()
	for logged := false; ; {
		l.monitor.Need(ctx, reads)
		if l.SlowWrites() || l.monitor.Problem(writes.Key) != "" {
			l.monitor.Need(ctx, writes)
		}
		err := l.Err()
		if err != nil && !logged {
			l.Log.Warn("this JobManager cannot do its work; a standby that can will take over", "err", err)
		}
		logged = err != nil
		select {
		case <-ctx.Done():
			return
		case due := <-ticker.C:
			l.monitor.Advance(due)
			l.tick()
		}
	}
}

// tick forgets former members, and counts the time for which only this host has lacked the storage.
func (l *Leader) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.pings, func(_ string, p ping) bool { return time.Since(p.at) > memberLifetime })
	connected, reading := l.count(func(ping) bool { return true }), l.count(func(p ping) bool { return p.Storage })
	switch {
	case l.monitor.Problem(wire.DependencyStorage) == "":
		l.aloneFor = 0
	case connected > 0 && reading == 0:
		l.aloneFor, l.commonAt = 0, time.Now()
	default:
		l.aloneFor += hosthealth.Tick
	}
}

// watchComplaints looks more often than other checks, to dismiss a complaint before a standby acts.
func (l *Leader) watchComplaints(ctx context.Context, report func(error)) {
	for ; ctx.Err() == nil; backoff.Sleep(ctx, hosthealth.Tick) {
		report(hosthealth.Try(ctx, func(ctx context.Context) error {
			c, err := hosthealth.ReadComplaint(ctx, l.Storage)
			if err == nil && l.dismisses(c) {
				_ = hosthealth.DeleteComplaint(ctx, l.Storage) // repeated at the next check
			}
			return err
		}))
	}
}

// dismisses records the result of a read, and reports whether there is a complaint to delete.
func (l *Leader) dismisses(c *hosthealth.Complaint) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := !l.read
	l.read = true
	if !c.About(l.Number) || first || l.fit() {
		return c != nil
	}
	if c.ID != l.complaint.ID {
		l.complaint, l.firstSeen = *c, time.Now()
	}
	l.lastSeen = time.Now()
	return time.Since(l.firstSeen) > complaintLifetime
}

// count returns the number of TaskManagers whose latest Ping is current and matches.
func (l *Leader) count(matches func(ping) bool) (n int) {
	for _, p := range l.pings {
		if time.Since(p.at) <= pingLifetime && matches(p) {
			n++
		}
	}
	return n
}

// fit reports whether this JobManager can commit, and serves at least half of the TaskManagers.
func (l *Leader) fit() bool {
	served := l.count(func(p ping) bool { return p.Served })
	return l.storageProblem() == "" && served > 0 && 2*served >= len(l.pings)
}

// storageProblem returns why this JobManager cannot commit, or "".
func (l *Leader) storageProblem() string {
	return cmp.Or(l.monitor.Problem(wire.DependencyStorage), l.monitor.Problem(wire.DependencyStorageWrites))
}

// StorageDown reports whether this JobManager's checks of the storage are failing.
func (l *Leader) StorageDown() bool { return l.storageProblem() != "" }

// Respond returns the response to a TaskManager's check.
func (l *Leader) Respond(from string, p *wire.Ping) *wire.Pong {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pings == nil {
		l.pings = map[string]ping{}
	}
	l.pings[from] = ping{*p, time.Now()}
	return &wire.Pong{ID: p.ID, Problem: l.storageProblem()}
}

// Err returns an error if another JobManager might do better. It is nil in an outage of the storage
// that affects the TaskManagers too, so that clients can still ask what is wrong. It stays nil while
// the hosts recover, because those that recover first complain, and no standby acts on that.
func (l *Leader) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.commonAt) < hosthealth.SettleTime {
		return nil
	}
	if time.Since(l.lastSeen) < complaintMemory && !l.fit() {
		return errors.New(l.complaint.Cause)
	}
	if problem := l.monitor.Problem(wire.DependencyStorage); problem != "" && l.aloneFor >= aloneAfter {
		return errors.New(problem)
	}
	return nil
}
