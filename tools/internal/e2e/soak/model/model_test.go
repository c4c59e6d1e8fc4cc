package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// started returns a model with three payments, of which the last joins the sessions of the others.
func started() *Model {
	m := New()
	m.Deploying("flat/1")
	m.Deployed()
	m.Add(Payment{Account: "a", Merchant: "m", Seq: 1, Cents: 101, At: 100_000, Order: true})
	m.Deploying("tiered/2")
	m.Add(Payment{Account: "a", Merchant: "m", Seq: 2, Cents: 6000, At: 102_000})
	m.Deployed()
	m.Add(Payment{Account: "a", Merchant: "n", Seq: 3, Cents: 200, At: 101_000})
	return m
}

func correct() []Result {
	results := []Result{
		{Ledger, "a-1", "1 101", "x", "flat/1", 30},
		{Ledger, "a-2", "2 6101", "y", "tiered/2", 160},
		{Ledger, "a-3", "3 6301", "z", "tiered/2", 6},
		{Kind: Row, ID: "a-1", Value: "101", Nonce: "x"},
		{Kind: Row, ID: "a-3", Value: "200", Nonce: "z"},
		{Kind: Row, ID: "a-2", Value: "6000", Nonce: "y"},
		{Kind: ScoreCall, ID: "a-1", Value: "101", Nonce: "x"},
		{Kind: Score, ID: "a-1", Value: "200 score of a-1"},
		{Kind: ChargeCall, ID: "a-1", Value: "101", Nonce: "x"},
		{Kind: Order, ID: "a-1", Value: "paid, score of a-1, receipt of a-1", Nonce: "x"},
		{Kind: OrderResult, ID: "a-1", Value: "paid, score of a-1, receipt of a-1"},
		{Kind: Session, ID: "a 100000..103000", Value: "3 6301"},
		{Kind: Tumbling, ID: "m 100000..105000", Value: "2 6101"},
		{Kind: Tumbling, ID: "n 100000..105000", Value: "1 200"},
		{Kind: StatementLine, ID: "a-1", Value: "1 0"},
		{Kind: StatementLine, ID: "a-2", Value: "2 1"},
		{Kind: StatementLine, ID: "a-3", Value: "1 0"},
	}
	for start := 65; start <= 100; start += 5 {
		results = append(results, Result{Kind: Sliding, ID: fmt.Sprintf("all %d000..%d000", start, start+40), Value: "3 6301"})
	}
	return results
}

func replay(m *Model, results []Result) error {
	m.EndInput()
	var errs []error
	for _, r := range results {
		errs = append(errs, m.Observe(r))
	}
	return errors.Join(append(errs, m.Missing(time.Now()))...)
}

// wantError checks that err contains text, or is nil if text is empty.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got error %v, want %q", err, text)
	}
}

func TestEveryLostDuplicatedOrWrongResultIsFound(t *testing.T) {
	wantError(t, replay(started(), correct()), "")
	for i, r := range correct() {
		t.Run(r.Kind+" "+r.ID, func(t *testing.T) {
			wantError(t, replay(started(), slices.Delete(correct(), i, i+1)), "the oldest is "+r.Kind+" "+r.ID)
			wantError(t, replay(started(), append(correct(), r)), "duplicated")
			results := correct()
			results[i].Value += "1"
			wantError(t, replay(started(), results), "wrong result")
			if r.Nonce != "" {
				results[i].Value, results[i].Nonce = r.Value, "other"
				wantError(t, replay(started(), results), "uncommitted")
			}
		})
	}
}

func TestLedgerFollowsInputAndDeployments(t *testing.T) {
	flat := func(r *Result) { r.Deployment, r.Fee = "flat/1", 30 }
	for want, change := range map[string]func([]Result){
		"":                     func(r []Result) { flat(&r[1]) },
		"flat/1 processed a-3": func(r []Result) { flat(&r[1]); flat(&r[2]) },
		"flat/1 processed a-2": func(r []Result) { flat(&r[1]); r[0].Deployment, r[0].Fee = "tiered/2", 3 },
		"wrong fee":            func(r []Result) { r[1].Fee = 30 },
		"reordered":            func(r []Result) { r[1], r[2] = r[2], r[1] },
	} {
		results := correct()
		change(results)
		wantError(t, replay(started(), results), want)
	}
}

func TestWindowMustNotFireWhileItCanChange(t *testing.T) {
	m, session := started(), Result{Kind: Session, ID: "a 100000..103000", Value: "3 6301"}
	m.Add(Payment{Account: "b", Seq: 1, At: 103_000 + MaxDisorder})
	wantError(t, m.Observe(session), "unexpected")
	m.Add(Payment{Account: "b", Seq: 2, At: 103_001 + MaxDisorder})
	wantError(t, m.Observe(session), "")
}

func TestViewsAreCommittedMonotonicAndConverge(t *testing.T) {
	first, last := Account{1, 101, "x"}, Account{3, 6301, "z"}
	for want, states := range map[string][]Account{
		"":                {{}, first, last, last},
		"backwards":       {last, first},
		"shows {Count:3":  {{3, 6300, "z"}},
		"shows {Count:4":  {{4, 6301, "z"}},
		"uncommitted":     {{1, 101, "rolled back"}, last},
		"oldest is sse a": {first},
		"map[sse:1]":      nil,
	} {
		m := started()
		m.Watch("sse", "a")
		var err error
		for _, state := range states {
			err = errors.Join(err, m.View("sse", "a", state))
		}
		wantError(t, errors.Join(err, replay(m, correct())), want)
	}
}

func TestWatchKeepsEarlierViews(t *testing.T) {
	m := started()
	wantError(t, m.View("final", "a", Account{3, 6301, "z"}), "")
	m.Watch("final", "a")
	wantError(t, replay(m, correct()), "")
}

func TestEachCallHasOneIdempotencyKey(t *testing.T) {
	m, call := started(), Result{Kind: ScoreCall, ID: "a-1", Value: "101", Nonce: "x"}
	wantError(t, m.Call("", call), "no idempotency key")
	wantError(t, m.Call("k", call), "")
	wantError(t, m.Call("k", call), "")
	wantError(t, m.Call("other", call), "duplicated")
	call.Kind = ChargeCall
	wantError(t, m.Call("k", call), "reused")
}

func TestMerchantsKeepOnlyPaidOrders(t *testing.T) {
	m := started()
	m.Add(Payment{Account: "a", Merchant: "m", Seq: 4, Cents: 50, At: 102_000, Order: true})
	wantError(t, m.CheckMerchants(map[string]int64{"m": 101}), "")
	wantError(t, m.CheckMerchants(map[string]int64{"m": 151}), "wrong final state")
}
