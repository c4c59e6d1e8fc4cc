package resourcemanager

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/base/backoff"
)

const (
	listInterval = 2 * time.Second
	// replaceAfter is how long the fleet must be stable before an outdated TaskManager is stopped.
	// It covers the time until the jobs of the previous one have requested new slots.
	replaceAfter = 15 * time.Second
	// pendingLimit leaves a platform time to add a node and pull an image.
	pendingLimit = 10 * time.Minute
)

// Lister is a Driver that can list its TaskManagers. The ResourceManager then adopts those that
// have not registered, reports why they are pending, and replaces outdated ones one at a time.
type Lister interface {
	Driver
	// List returns the TaskManagers that were started and not stopped, and may add those that are
	// still terminating. It runs concurrently with Start and Stop.
	List(ctx context.Context) ([]Instance, error)
}

// Instance is a TaskManager as its platform sees it.
type Instance struct {
	Name     string
	Problem  string // why it is not running, if known
	Exited   bool   // it will not run again, and Stop removes it
	Outdated bool   // Start would now use another version or configuration
	// Terminating means that it was stopped but still holds its name, as on an unreachable node.
	// It does not count towards Fleet.Max once it has disconnected, or if the fleet did not stop it.
	Terminating bool
	// Eviction is the platform's reason for stopping it, such as a node drain or an exceeded limit.
	Eviction string
}

// inventory is a result of List.
type inventory struct {
	requested time.Time
	instances map[string]Instance
}

func list(ctx context.Context, lister Lister) (inventory, error) {
	latest := inventory{requested: time.Now(), instances: map[string]Instance{}}
	ctx, cancel := context.WithTimeout(ctx, driveLimit)
	defer cancel()
	instances, err := lister.List(ctx)
	for _, instance := range instances {
		latest.instances[instance.Name] = instance
	}
	return latest, err
}

// listOnce sends one listing to out. Errors are left to pollInventory.
func listOnce(ctx context.Context, lister Lister, out chan<- inventory) {
	if latest, err := list(ctx, lister); err == nil {
		select {
		case out <- latest:
		case <-ctx.Done():
		}
	}
}

// pollInventory sends the driver's listings to out until ctx is done.
func (m *Manager) pollInventory(ctx context.Context, lister Lister, out chan<- inventory) {
	for failing := false; ; {
		latest, err := list(ctx, lister)
		if err != nil && !failing && ctx.Err() == nil {
			m.log.Warn("cannot list TaskManagers; retrying", "err", err)
		}
		failing = err != nil
		select {
		case out <- latest:
		case <-ctx.Done():
			return
		}
		if !backoff.Sleep(ctx, listInterval) {
			return
		}
	}
}

// listed returns a hired TaskManager's instance, or the zero value if the inventory is so old that
// it may describe an earlier one with that name.
func (f *fleet) listed(name string) Instance {
	if h := f.hired[name]; h.calling || !f.inventory.requested.After(h.since) {
		return Instance{}
	}
	return f.inventory.instances[name]
}

// adopt waits for listed TaskManagers that a former leader started, and stops those that exited or
// were lost. A lost one first gets leaveLimit to reconnect.
func (f *fleet) adopt(now time.Time, s *slots) []order {
	var orders []order
	for name, instance := range f.inventory.instances {
		if instance.Terminating || f.hired[name] != nil || !f.owns(name) || f.inventory.requested.Sub(f.left[name]) < leaveLimit {
			continue
		}
		f.hired[name] = &hired{stage: coming, since: now}
		if instance.Exited || f.astray[name] {
			s.close(name, true)
			orders = append(orders, f.tell(now, name, name+" has exited or is unreachable"))
		}
	}
	return orders
}

// problemOf returns the platform's reason why a TaskManager is pending, as a suffix for a message.
func (f *fleet) problemOf(name string) string {
	if problem := f.listed(name).Problem; problem != "" {
		return " (" + name + ": " + problem + ")"
	}
	return ""
}

// firstProblem returns problemOf the first starting TaskManager that has one.
func (f *fleet) firstProblem() string {
	for _, name := range slices.Sorted(maps.Keys(f.hired)) {
		if problem := f.problemOf(name); problem != "" && f.hired[name].stage == coming {
			return problem
		}
	}
	return ""
}

// pending reports whether the platform is still working to start the TaskManager.
func (i Instance) pending() bool { return i.Problem != "" && !i.Exited }

// patienceFor is how long a TaskManager may take to register. The time for which it was pending
// does not count, because a platform reports no problem between the steps of a start.
func (f *fleet) patienceFor(name string) time.Duration {
	if f.listed(name).pending() {
		return max(f.patience(), pendingLimit)
	}
	return f.hired[name].pending + f.patience()
}

// dropOutdatedPending stops outdated TaskManagers that have not registered, so that a corrected
// configuration takes effect at once.
func (f *fleet) dropOutdatedPending(now time.Time, s *slots) (orders []order) {
	for _, name := range f.outdated(coming) {
		f.failures, f.trouble = 0, ""
		s.close(name, true)
		orders = append(orders, f.tell(now, name, name+" is outdated"))
	}
	return orders
}

func (f *fleet) outdated(in stage) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.hired)), func(name string) bool {
		return f.hired[name].stage != in || !f.listed(name).Outdated
	})
}

// replace advances a rollout by one TaskManager. If Max allows, it starts the successor first, so
// that a broken image stops no job. The rollout halts while new TaskManagers fail.
func (f *fleet) replace(now time.Time, s *slots) []order {
	if f.count(there) < len(f.hired) || now.Before(f.resume) || f.failures > 0 && now.Sub(f.failed) < 2*steadyAfter {
		f.unstable = now
	}
	outdated, room := f.outdated(there), 0
	if len(outdated) == 0 {
		return nil
	}
	for name, h := range f.hired {
		if m := s.managers[name]; m != nil && !slices.Contains(outdated, name) {
			h.busy = now // a successor must not be stopped as idle
			room += m.free()
		}
	}
	if now.Sub(f.unstable) < replaceAfter || now.Sub(f.began) < replaceAfter {
		return nil
	}
	f.unstable = now
	old := outdated[0]
	if room < s.managers[old].used() && len(f.hired) < f.Max {
		name := f.vacant(now)
		f.hired[name] = &hired{stage: coming, since: now, calling: true}
		return []order{{name: name, why: "replacing " + old}}
	}
	s.close(old, true)
	return []order{f.tell(now, old, old+" is outdated")}
}
