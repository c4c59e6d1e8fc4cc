package model

import (
	"fmt"
	"slices"
	"strings"
)

// carts predicts the runs of the cart workflow. They share one stock, and run one at a time.
type carts struct{ stock int64 }

// AddCart records a run that reserves the amounts in order, is queried, and is then checked out or
// cancelled. The ID of an update's result is ID/AMOUNT.
func (m *Model) AddCart(id string, amounts []int64, cancelled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	history := ""
	for _, amount := range amounts {
		history += m.carts.change(amount)
		m.expect(CartUpdate, fmt.Sprint(id, "/", amount), fmt.Sprint(m.carts.stock), nil)
	}
	m.expect(CartQuery, id, history, nil)
	result := history
	if cancelled {
		result = ""
		for _, amount := range slices.Backward(amounts) {
			history += m.carts.change(-amount)
		}
	}
	m.expect(CartRecord, id, history, nil)
	m.expect(CartResult, id, result, nil)
}

func (c *carts) change(amount int64) string {
	c.stock += amount
	return fmt.Sprintf("%+d=%d;", amount, c.stock)
}

// OutdatedCart reports whether a query shows an earlier state of the cart, as it may on a
// TaskManager that is cut off.
func (m *Model) OutdatedCart(id, history string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	rest, ok := strings.CutPrefix(m.pending[resultID{CartQuery, id}].value, history)
	return ok && rest != ""
}
