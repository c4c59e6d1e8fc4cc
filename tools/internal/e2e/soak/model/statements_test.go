package model

import "testing"

func TestStatementsFollowEventTime(t *testing.T) {
	m := New()
	for _, p := range []Payment{{Account: "b", Seq: 1, At: 5300}, {Account: "a", Seq: 1, At: 5601}, {Account: "a", Seq: 2, At: 5300}, {Account: "a", Seq: 3, At: 5000}} {
		m.Add(p)
	}
	wantError(t, m.Observe(Result{Kind: StatementLine, ID: "a-3", Value: "1 0"}), "unexpected") // a payment can still precede it
	m.EndInput()
	wantError(t, m.Observe(Result{Kind: StatementLine, ID: "b-1", Value: "2 0"}), "wrong result")
	for id, value := range map[string]string{"a-3": "1 0", "a-2": "2 0", "b-1": "3 0", "a-1": "4 1"} {
		wantError(t, m.Observe(Result{Kind: StatementLine, ID: id, Value: value}), "")
	}
}

func TestHistoryHasConsecutiveCommittedStates(t *testing.T) {
	m := started()
	first, second, third := Account{1, 101, "x"}, Account{2, 6101, "y"}, Account{3, 6301, "z"}
	wantError(t, m.History("a", []Account{second, third}), "")
	wantError(t, m.History("a", []Account{first, third}), "wrong history")
	wantError(t, m.History("a", []Account{first, first}), "wrong history")
	wantError(t, m.History("a", []Account{{2, 6100, "y"}}), "never the state")
	wantError(t, m.History("a", []Account{{2, 6101, "other"}}), "uncommitted")
}
