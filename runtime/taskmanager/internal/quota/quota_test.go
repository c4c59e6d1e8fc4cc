package quota

import (
	"reflect"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestABucketPaysItsDebtBeforeAnythingIsSpentAgain(t *testing.T) {
	b := bucket{}
	if b.spend(1 << 40); b.wait(0) != 0 {
		t.Error("without a limit there is a debt")
	}
	b.setRate(100)
	for i, step := range []struct {
		pass, spend   int64 // milliseconds, then an amount
		wait, waitFor int64 // until nothing is owed, and until a second's worth is
	}{
		{spend: 100}, // what a second brings is there at the beginning
		{spend: 1, wait: 10},
		{pass: 9, wait: 1},
		{pass: 1},
		{pass: 1 << 50, spend: 100}, // no more than a second's worth is saved up
		{spend: 350, wait: 3500, waitFor: 2500},
		{pass: 2500, wait: 1000},
		{pass: 999, wait: 1},
		{pass: 501},
		{spend: 50},
		{spend: 1, wait: 10},
	} {
		b.refill(step.pass)
		b.spend(step.spend)
		if wait, waitFor := b.wait(0), b.wait(1000); wait != step.wait || waitFor != step.waitFor {
			t.Fatalf("step %d: waits %d and %d ms, want %d and %d", i, wait, waitFor, step.wait, step.waitFor)
		}
	}
}

func TestALowerRateMakesNoDebtLastAndAHigherOnePaysItSooner(t *testing.T) {
	b := bucket{}
	b.setRate(functions.MaxRate)
	b.spend(functions.MaxRate * 3)
	for _, step := range []struct{ rate, wait int64 }{{1000, 2000}, {10, 2000}, {20, 1000}, {functions.MaxRate, 1}} {
		if b.setRate(step.rate); b.wait(0) != step.wait {
			t.Errorf("at %d a second the debt takes %d ms, want %d", step.rate, b.wait(0), step.wait)
		}
	}
	if b.setRate(0); b.wait(0) != 0 {
		t.Error("a debt without a limit")
	}
}

// turn is what one task does in a turn of its loop, and how its tenant stands then.
type turn struct {
	now       int64
	spent     amounts
	grown     int64
	quota     *functions.Quota // that is set before; nil leaves it
	want      delays
	held      []string
	turnsAway string
	usedFuel  int64 // in the second before
}

func TestATenantHoldsRecordsBackBeforeMessagesAndRequests(t *testing.T) {
	n := &Tenant{}
	const start = 5_000_000
	for i, turn := range []turn{
		{quota: &functions.Quota{Fuel: 1000, State: 50, Out: 10}, spent: amounts{Fuel: 1000}, grown: 50},
		{now: 100, spent: amounts{Fuel: 600, IngressBytes: 1 << 40}, want: delays{byRate: true, ingress: 500}, held: limitNames[:1]},
		{now: 200, spent: amounts{Fuel: 1000}, want: delays{byRate: true, ingress: 1400, messages: 400}, held: limitNames[:1], turnsAway: limitNames[Fuel]},
		{now: 190, want: delays{byRate: true, ingress: 1400, messages: 400}, held: limitNames[:1], turnsAway: limitNames[Fuel]}, // a turn that began before
		{now: 600, want: delays{byRate: true, ingress: 1000}, held: limitNames[:1]},
		{now: 1600, held: limitNames[:1], usedFuel: 2600},
		{now: 2600, spent: amounts{EgressBytes: 11}, grown: 1, want: delays{byRate: true, ingress: 1000}, held: []string{limitNames[EgressBytes], limitNames[stateSize]}},
		{now: 2700, grown: -1, held: []string{limitNames[EgressBytes], limitNames[stateSize]}},
		{now: 4800, grown: 100, want: delays{ingress: 1000}, held: limitNames[stateSize:storedSize]},
		{now: 4801, quota: &functions.Quota{State: 1000}, held: limitNames[stateSize:storedSize]},
		{now: 9000, quota: &functions.Quota{}, spent: amounts{Fuel: 1 << 50, EgressBytes: 1 << 50}, grown: 1 << 50},
	} {
		now := start + turn.now
		if turn.quota != nil {
			n.SetQuota(now, turn.quota)
		}
		if got := n.settle(now, &turn.spent, turn.grown); got != turn.want {
			t.Errorf("turn %d: %+v, want %+v", i, got, turn.want)
		}
		if got := n.Exhausted(now); got != turn.turnsAway {
			t.Errorf("turn %d: requests are turned away for %q, want %q", i, got, turn.turnsAway)
		}
		if u := n.Usage(now); !reflect.DeepEqual(u.Held, turn.held) || u.Fuel != turn.usedFuel {
			t.Errorf("turn %d: held by %q, want %q; %d units in the second before, want %d", i, u.Held, turn.held, u.Fuel, turn.usedFuel)
		}
	}
}

func TestDebtOutlivesAnAccountButStateDoesNot(t *testing.T) {
	const now = 5_000_000
	var tenant Tenant
	tenant.SetQuota(now, &functions.Quota{Fuel: 1000, State: 10})
	first := NewAccount(&tenant)
	if first.Settle(now, 11); !tenant.StateFull() {
		t.Fatal("11 bytes of state are within a limit of 10")
	}
	first.Charge(Fuel, 1500)
	first.Close(now)
	next := NewAccount(&tenant)
	next.Settle(now, 0)
	if tenant.StateFull() || !next.IngressPaused() || next.InvocationsPaused() {
		t.Errorf("state full: %v, delays: %+v; want only a paused ingress", tenant.StateFull(), next.delays)
	}
	if wait := next.Wait(time.Hour); wait != 500*time.Millisecond {
		t.Errorf("Wait = %v, want 500ms", wait)
	}
}
