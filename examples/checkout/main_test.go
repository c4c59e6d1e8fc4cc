package main

import (
	"testing"

	"github.com/weir-run/weir/sdk/go/weirtest"
)

// placed returns a shop in which order o1 waits for its payment.
func placed(t *testing.T) (*weirtest.Harness, *weirtest.Outcome) {
	h := weirtest.New(t)
	h.SetConfig("currency", "EUR")
	h.Invoke("shop/item#restock", "mug", Item{Stock: 3, Price: 900})
	reply := h.Invoke("shop/order#place", "o1", Cart{"mug", 2, "visa"})
	if calls := h.Calls(); !reply.Held || len(calls) != 1 || calls[0].String() != `{"order":"o1","card":"visa","amount":1800,"currency":"EUR"}` {
		t.Fatalf("reply %+v, calls %v", reply, calls)
	}
	return h, reply
}

func want(t *testing.T, h *weirtest.Harness, reply *weirtest.Outcome, code int, status string, stock int64) {
	t.Helper()
	var o Order
	var it Item
	reply.JSON(&o)
	h.Invoke("shop/item#get", "mug", nil).JSON(&it)
	if reply.Status != code || o.Status != status || it.Stock != stock {
		t.Errorf("got %d %q with stock %d, want %d %q with stock %d", reply.Status, o.Status, it.Stock, code, status, stock)
	}
}

func TestPayAndCancel(t *testing.T) {
	h, reply := placed(t)
	h.Calls()[0].Respond(201, nil)
	want(t, h, reply, 201, "paid", 1)
	want(t, h, h.Invoke("shop/order#place", "o2", Cart{"mug", 2, "visa"}), 409, "out of stock", 1)

	reply = h.Invoke("shop/order#cancel", "o1", nil)
	h.Calls()[0].Fail("connection refused")
	want(t, h, reply, 502, "refund failed", 3)
	reply = h.Invoke("shop/order#cancel", "o1", nil)
	h.Calls()[0].Respond(200, nil)
	want(t, h, reply, 200, "cancelled", 3)
}

func TestDeclinedCardReleasesStock(t *testing.T) {
	h, reply := placed(t)
	h.Calls()[0].Respond(402, nil)
	want(t, h, reply, 402, "declined", 3)
}

func TestUnknownOutcomeIsRefunded(t *testing.T) {
	h, reply := placed(t)
	h.Calls()[0].Fail("timed out")
	want(t, h, reply, 502, "refunding", 3)
	h.Calls()[0].Respond(200, nil)
	want(t, h, h.Invoke("shop/order#get", "o1", nil), 200, "cancelled", 3)
}

func TestBadRequests(t *testing.T) {
	h, _ := placed(t)
	for status, got := range map[int]*weirtest.Outcome{
		400: h.Invoke("shop/order#place", "o2", "{"),
		404: h.Invoke("shop/order#get", "o2", nil),
		409: h.Invoke("shop/order#cancel", "o1", nil),
		422: h.Invoke("shop/order#place", "o2", Cart{}),
	} {
		if got.Status != status {
			t.Errorf("got %d (%v), want %d", got.Status, got.Err(), status)
		}
	}
}
