package model

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
)

// RepeatedCall is the total of the service requests whose idempotency key was already known.
const RepeatedCall = "repeated call"

// Response returns the bank's response to a call. It declines amounts that end in 0.
func Response(call Result) (status int, body string) {
	switch {
	case call.Kind == ScoreCall:
		return http.StatusOK, "score of " + call.ID
	case strings.HasSuffix(call.Value, "0"):
		return http.StatusPaymentRequired, ""
	}
	return http.StatusCreated, "receipt of " + call.ID
}

func (m *Model) expectOrder(id string, e *entry) {
	outcome, credit := fmt.Sprintf("paid, score of %s, receipt of %[1]s", id), e.Cents
	if e.Cents%10 == 0 {
		outcome, credit = "declined, score of "+id, 0
	}
	m.merchants[e.Merchant] += credit
	m.expect(ScoreCall, id, fmt.Sprint(e.Cents), e)
	m.expect(Score, id, "200 score of "+id, nil)
	m.expect(ChargeCall, id, fmt.Sprint(e.Cents), e)
	m.expect(Order, id, outcome, e)
	m.expect(OrderResult, id, outcome, nil)
}

// Call checks a request to the bank. A call may be repeated, but only with the same key and body.
func (m *Model) Call(idempotencyKey string, call Result) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch first, repeated := m.calls[idempotencyKey]; {
	case idempotencyKey == "":
		return fmt.Errorf("no idempotency key: %+v", call)
	case !repeated:
		m.calls[idempotencyKey] = call
		return m.observe(call)
	case first != call:
		return fmt.Errorf("reused idempotency key %s: %+v, and then %+v", idempotencyKey, first, call)
	}
	m.totals[RepeatedCall]++
	return nil
}

// CheckMerchants checks the merchants' totals after all orders have finished.
func (m *Model) CheckMerchants(totals map[string]int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !maps.Equal(totals, m.merchants) {
		return fmt.Errorf("wrong final state: the merchants have %v, want %v", totals, m.merchants)
	}
	return nil
}
