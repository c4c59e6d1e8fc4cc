package membudget

import (
	"fmt"
	"sync/atomic"
)

// Job connects a job to a budget. The budget calls its functions from its own goroutine, possibly
// once more after Account.Close. They must not block.
type Job struct {
	Measure func() Use
	// Changed is called after the result of Account.Paused has changed.
	Changed func()
	// Fail must end the job and free its memory. The error wraps ErrNoMemory.
	Fail func(error)
}

// Account is a job's place in a budget. A nil *Account is never paused.
type Account struct {
	Job
	budget *Budget
	paused atomic.Bool
	job    job // belongs to Budget.Run
}

// Open starts to attribute memory to a job.
func (b *Budget) Open(j Job) *Account {
	if b == nil {
		return nil
	}
	a := &Account{Job: j, budget: b}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.accounts[a] = struct{}{}
	return a
}

// Paused reports whether the job must stop growing.
func (a *Account) Paused() bool { return a != nil && a.paused.Load() }

// Close removes the job from the budget.
func (a *Account) Close() {
	if a == nil {
		return
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	delete(a.budget.accounts, a)
}

// apply passes a decision on to the job, and reports whether that is paused.
func (a *Account) apply(d *decision) bool {
	if d.victim == &a.job {
		a.Fail(fmt.Errorf("%w: the job has grown to %s, and the process has nearly reached its limit of %s",
			ErrNoMemory, size(a.job.Kept), size(a.budget.Limit())))
	}
	paused := a.job.paused()
	if a.paused.Swap(paused) != paused {
		a.Changed()
	}
	return paused
}
