package model

import (
	"slices"
	"testing"
)

func twoCarts() *Model {
	m := New()
	m.AddCart("a", []int64{1, 2}, true)
	m.AddCart("b", []int64{5}, false)
	return m
}

func TestCancelledCartCompensatesInReverse(t *testing.T) {
	results := []Result{
		{Kind: CartUpdate, ID: "a/1", Value: "1"},
		{Kind: CartUpdate, ID: "a/2", Value: "3"},
		{Kind: CartQuery, ID: "a", Value: "+1=1;+2=3;"},
		{Kind: CartRecord, ID: "a", Value: "+1=1;+2=3;-2=1;-1=0;"},
		{Kind: CartResult, ID: "a"},
		{Kind: CartUpdate, ID: "b/5", Value: "5"},
		{Kind: CartQuery, ID: "b", Value: "+5=5;"},
		{Kind: CartRecord, ID: "b", Value: "+5=5;"},
		{Kind: CartResult, ID: "b", Value: "+5=5;"},
	}
	wantError(t, replay(twoCarts(), results), "")
	for i, r := range results {
		wantError(t, replay(twoCarts(), slices.Delete(slices.Clone(results), i, i+1)), "the oldest is "+r.Kind)
		r.Value = "+1=1;+2=3;-1=2;-2=0;"
		wantError(t, twoCarts().Observe(r), "wrong result")
	}
}

func TestOnlyAnEarlierHistoryIsOutdated(t *testing.T) {
	for history, want := range map[string]bool{"": true, "+1=1;": true, "+1=1;+2=3;": false, "+1=2;": false} {
		if got := twoCarts().OutdatedCart("a", history); got != want {
			t.Errorf("%q: got %v, want %v", history, got, want)
		}
	}
}
