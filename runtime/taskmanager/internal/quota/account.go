package quota

import "time"

// Account accumulates one task's usage between settlements. It belongs to the task's goroutine.
type Account struct {
	tenant  *Tenant
	spent   amounts
	charged amounts // since the last TakeCharges
	waived  int64   // likewise
	state   int64   // state size last reported to the tenant
	settled int64   // time of the last settlement
	delays
}

// NewAccount returns an account that settles with tenant.
func NewAccount(tenant *Tenant) *Account { return &Account{tenant: tenant} }

// Charge records usage, which takes effect at the next settlement.
func (a *Account) Charge(r Resource, amount int64) {
	a.spent[r] += amount
	a.charged[r] += amount
}

// Waive excludes work that Weir has discarded from the usage totals. It still counts towards the rates.
func (a *Account) Waive(invocations, fuel int64) {
	a.waived += invocations
	a.charged[Fuel] -= min(fuel, a.charged[Fuel])
}

// TakeCharges returns the usage of each Resource and the waived invocations since the last call.
func (a *Account) TakeCharges() (charged [resources]int64, waived int64) {
	charged, waived = a.charged, a.waived
	a.charged, a.waived = amounts{}, 0
	return charged, waived
}

// Unsettled returns the usage charged since the last settlement.
func (a *Account) Unsettled(r Resource) int64 { return a.spent[r] }

// Limited reports whether the tenant has any quota.
func (a *Account) Limited() bool { return a.tenant.limited.Load() }

// IngressPaused reports whether the task must stop polling its ingresses.
func (a *Account) IngressPaused() bool { return a.ingress > 0 }

// RateLimited reports whether a rate limit is a cause of IngressPaused.
func (a *Account) RateLimited() bool { return a.byRate }

// InvocationsPaused reports whether the task must stop invoking functions.
func (a *Account) InvocationsPaused() bool { return a.messages > 0 }

// Settle reports usage and the task's state size to the tenant. Without a quota, usage is only
// needed for statistics and is reported at most once per millisecond.
func (a *Account) Settle(now, state int64) {
	if now == a.settled && state == a.state && !a.tenant.limited.Load() {
		return
	}
	a.delays = a.tenant.settle(now, &a.spent, state-a.state)
	a.spent, a.state, a.settled = amounts{}, state, now
}

// Close settles the remaining usage and removes the task's state from the tenant's total.
func (a *Account) Close(now int64) { a.tenant.settle(now, &a.spent, -a.state) }

// Wait shortens an idle task's sleep so that it wakes when throttling may have ended.
func (a *Account) Wait(otherwise time.Duration) time.Duration {
	held := a.ingress
	if a.messages > 0 {
		held = a.messages // invocations resume before ingresses
	}
	if held == 0 {
		return otherwise
	}
	return min(otherwise, recheckInterval, time.Duration(held)*time.Millisecond)
}

// State returns the size of the tenant's state, and its limit or 0.
func (a *Account) State() (used, limit int64) {
	return a.tenant.settledState.Load(), a.tenant.settledLimit.Load()
}
