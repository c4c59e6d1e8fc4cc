package main

import (
	"testing"
	"time"

	"github.com/weir-run/weir/sdk/go/weirtest"
)

var twoMugs = Order{Item: "mug", Quantity: 2, Card: "visa"}

// placed returns a shop in which order o1 waits for its payment.
func placed(t *testing.T) (*weirtest.Harness, *weirtest.Outcome) {
	h := weirtest.New(t)
	h.SetConfig("currency", "EUR")
	h.Invoke("shop/item#restock", "mug", Item{Stock: 3, Price: 900})
	reply := h.Invoke("shop/checkout", "o1", twoMugs)
	if calls := h.Calls(); !reply.Held || len(calls) != 1 || calls[0].String() != `{"amount":1800,"card":"visa","currency":"EUR","order":"o1"}` {
		t.Fatalf("reply %+v, calls %v", reply, calls)
	}
	return h, reply
}

func want(t *testing.T, h *weirtest.Harness, reply *weirtest.Outcome, status int, stock int64) {
	t.Helper()
	var it Item
	if h.Invoke("shop/item#get", "mug", nil).JSON(&it); reply.Status != status || it.Stock != stock {
		t.Errorf("got %d (%v) with stock %d, want %d with stock %d", reply.Status, reply.Err(), it.Stock, status, stock)
	}
}

func TestPay(t *testing.T) {
	h, reply := placed(t)
	h.Calls()[0].Respond(201, nil)
	want(t, h, reply, 200, 1)
	want(t, h, h.Invoke("shop/checkout", "o1", twoMugs), 200, 1) // the same run
	want(t, h, h.Invoke("shop/checkout", "o2", twoMugs), 409, 1)
	want(t, h, h.Invoke("shop/checkout", "o3", Order{}), 422, 1)
}

func TestDeclinedCardReleasesStock(t *testing.T) {
	h, reply := placed(t)
	h.Calls()[0].Respond(402, nil)
	want(t, h, reply, 402, 3)
}

func TestUnknownOutcomeIsRefunded(t *testing.T) {
	h, reply := placed(t)
	h.Calls()[0].Fail("timed out")
	h.Calls()[0].Fail("connection refused")
	h.Advance(time.Hour)
	h.Calls()[0].Respond(200, nil)
	want(t, h, reply, 424, 3)
}

func TestCancelledOrderIsRefunded(t *testing.T) {
	h, reply := placed(t)
	h.Cancel("shop/checkout", "o1")
	h.Calls()[0].Respond(201, nil)
	if path := h.Calls()[0].Path; path != "/refunds" {
		t.Fatalf("called %s", path)
	}
	h.Calls()[0].Respond(200, nil)
	want(t, h, reply, 409, 3)
}
