//go:build payments

package payments

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// clockSlack allows for Weir's clock, which counts whole milliseconds.
const clockSlack = 5 * time.Millisecond

// history is what happened to a script, as seen from outside.
type history struct {
	script
	status   string              // of the first run, at the end
	version  int                 // of the code that completed it
	repaired bool                // a repair was accepted, or a crash hid the response
	book     map[string][]string // the noted outcomes by ID; a repair adds further ones
}

// need says whether a statement must have run.
type need int

const (
	forbidden need = iota
	allowed
	required
)

// place is what the model knows about a point of a program.
type place struct {
	need     need
	earliest time.Time
	final    bool // in the last part of the first run, whose status and version are known
}

func (p place) atMost(n need) place {
	p.need = min(p.need, n)
	return p
}

func (p *place) notBefore(t time.Time) {
	if t.After(p.earliest) {
		p.earliest = t
	}
}

// audit compares the bank's charges with what a program intends. It knows no steps, keys or journals.
type audit struct {
	*history
	bank     *bank
	paths    *tally
	payments map[string][]op // that may have run, by account
	faults   []string
}

// check returns the violations of the invariant, and removes the script's accounts from the bank.
func check(h *history, b *bank, paths *tally) []string {
	a := &audit{history: h, bank: b, paths: paths, payments: map[string][]op{}}
	start := place{need: allowed, earliest: time.UnixMilli(h.Start)}
	fails := slices.ContainsFunc(h.Parts[len(h.Parts)-1], func(o op) bool { return o.Do == "fail" })
	switch {
	case h.status == "completed" && !fails, h.status == "failed" && fails:
		start.need = required
	case h.status == "cancelled" && h.cancelled, h.status == "paused" && h.repaired:
	default:
		a.failf("the run is %s", h.status)
	}
	at := start
	for i, part := range h.Parts {
		at.final = i == len(h.Parts)-1
		at = a.each(part, at)
	}
	for _, e := range h.events {
		if e.tip == nil {
			continue
		}
		if a.book[e.tip.Ops[0].ID] == nil {
			a.step(*e.tip, start.atMost(forbidden))
		} else if fails || h.cancelled { // that ends the handlers
			a.step(*e.tip, start.atMost(allowed))
		} else {
			a.step(*e.tip, start)
			a.saw("update")
		}
	}
	for account, payments := range a.payments {
		a.balance(account, payments)
		delete(b.asked, account)
	}
	return a.faults
}

func (a *audit) failf(format string, args ...any) {
	a.faults = append(a.faults, fmt.Sprintf(format, args...))
}

func (a *audit) saw(path string) { a.paths.add(a.language + ": " + path) }

func (a *audit) asked(o op) bool { return !a.bank.asked[o.Account].IsZero() }

func (a *audit) each(ops []op, at place) place {
	for i, o := range ops {
		if o.Do == "undo" {
			a.refund(o, ops[i+1], at)
		} else {
			at = a.step(o, at)
		}
	}
	return at
}

// step checks a statement, and returns the place after it.
func (a *audit) step(o op, at place) place {
	if at.need == required {
		a.saw(o.Do)
	}
	after := at
	switch o.Do {
	case "pay":
		return a.pay(o, at)
	case "sleep", "timer":
		if o.Ms == never {
			return at.atMost(forbidden)
		}
		after.earliest = at.earliest.Add(time.Duration(o.Ms) * time.Millisecond)
	case "until":
		after.notBefore(time.UnixMilli(a.Start + o.Ms))
	case "each", "shield":
		return a.each(o.Ops, at)
	case "child", "peer":
		at.final = false
		after.earliest = a.each(o.Ops, at).earliest
	case "all":
		for _, branch := range o.Ops {
			after.notBefore(a.step(branch, at).earliest)
		}
	case "inserted":
		// A run's steps are all those of one version, unless a repair has moved it.
		if !at.final || a.repaired || a.version == 0 {
			at = at.atMost(allowed)
		} else if a.version%2 == 1 {
			at = at.atMost(forbidden)
		}
		a.each(o.Ops, at)
	case "wait":
		a.wait(o, at)
	case "bills":
		a.bills(o, at)
	}
	return after
}

// unlessSignalled returns the place of a statement that runs if o's signal does not arrive in time.
func (a *audit) unlessSignalled(o op, at place) place {
	switch {
	case o.Ms == never, slices.Contains(a.early, o.ID):
		return at.atMost(forbidden)
	case slices.ContainsFunc(a.events, func(e event) bool { return e.do == "signal."+o.ID }):
		return at.atMost(allowed)
	}
	return at
}

// wait checks that one branch has run, and not both.
func (a *audit) wait(o op, at place) {
	signalled, timedOut := at, a.unlessSignalled(o, at)
	timedOut.earliest = at.earliest.Add(time.Duration(o.Ms) * time.Millisecond)
	if a.asked(o.Ops[1]) || a.book[o.Ops[1].ID] != nil || timedOut.need == required {
		signalled.need = forbidden
		a.saw("signal timed out")
	}
	a.step(o.Ops[0], signalled)
	a.step(o.Ops[1], timedOut)
}

// bills checks that the only signal settles one bill at most. That is the first bill if the signal
// arrived before the second listener, even if the first listener had lost its race.
func (a *audit) bills(o op, at place) {
	second := at.earliest.Add(2*time.Duration(o.Ms)*time.Millisecond - clockSlack)
	late := slices.ContainsFunc(a.events, func(e event) bool { return e.do == "signal."+o.ID && e.sent.After(second) })
	at.earliest = at.earliest.Add(2 * time.Duration(o.Ms) * time.Millisecond)
	a.step(o.Ops[0], a.unlessSignalled(o, at))
	if late && a.book[o.Ops[0].ID] != nil {
		at = at.atMost(allowed)
	}
	a.step(o.Ops[1], at)
}

// refund checks the compensation of a payment.
func (a *audit) refund(undo, payment op, at place) {
	switch {
	case a.status == "completed":
		at.need = forbidden
	case at.final && a.status != "paused" && a.asked(payment):
		at.need = required
		a.saw("refund of a " + a.status + " run")
	default:
		at = at.atMost(allowed)
	}
	a.each(undo.Ops, at)
}

func (a *audit) pay(o op, at place) place {
	outcomes := a.book[o.ID]
	if at.need == forbidden {
		return at // the account stays in the bank, as an unintended one
	}
	if at.need == required && outcomes == nil {
		a.failf("%s was skipped", o.ID)
	}
	a.payments[o.Account] = append(a.payments[o.Account], o)
	if asked := a.bank.asked[o.Account]; o.ID == o.Account && a.asked(o) && asked.Add(clockSlack).Before(at.earliest) {
		a.failf("%s was sent %v early", o.ID, at.earliest.Sub(asked))
	}
	for _, c := range a.bank.charges[o.Account] {
		if len(outcomes) == 0 || outcomes[0] != "201"+c.receipt {
			continue
		}
		if c.at.Add(clockSlack).Before(at.earliest) {
			a.failf("%s was paid %v early", o.ID, at.earliest.Sub(c.at))
		}
		if !a.repaired { // otherwise the first outcome may have been discarded before it was noted
			at.notBefore(c.at)
		}
	}
	return at
}

// balance checks that each charge of an account belongs to another of its payments, which has
// noted that charge's receipt or does not know its outcome.
func (a *audit) balance(account string, payments []op) {
	unclaimed, unknown := map[string]bool{}, 0
	for _, c := range a.bank.charges[account] {
		unclaimed["201"+c.receipt] = true
	}
	for _, o := range payments {
		outcomes := a.book[o.ID]
		receipts := slices.DeleteFunc(slices.Clone(outcomes), func(s string) bool { return !strings.HasPrefix(s, "201") })
		switch receipts = slices.Compact(receipts); {
		case len(receipts) > 1, len(outcomes) > 1 && !a.repaired:
			a.failf("%s was made twice: %q", o.ID, outcomes)
		case len(receipts) == 1 && !unclaimed[receipts[0]]:
			a.failf("%s was not made, but has the receipt of another payment: %q", o.ID, outcomes)
		case len(receipts) == 1:
			delete(unclaimed, receipts[0])
			a.saw("paid with key " + map[string]string{"": "of Weir", "own": "of the code", "uuid": "from a UUID"}[o.Key])
		case slices.Contains(outcomes, "unknown"):
			unknown++
			a.saw("unknown outcome")
		case a.repaired && (outcomes == nil || slices.Contains(outcomes, "400")):
			unknown++ // the repair discarded the request, and the new code omits or changes it
		case slices.Contains(outcomes, "409"):
			a.saw("real 409")
		}
	}
	if len(unclaimed) > unknown {
		a.failf("account %s has a charge that the run did not intend, or believes has failed: %v", account, a.bank.charges[account])
	}
}
