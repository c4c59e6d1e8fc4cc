package main

import (
	"testing"

	"github.com/weir-run/weir/sdk/go/weirtest"
)

func TestAnEarlyOrderWaitsForItsCustomer(t *testing.T) {
	h := weirtest.New(t)
	h.Invoke("shop/customer#order", "7", Change[Order]{&Order{1, 300}})
	h.Invoke("shop/customer", "7", Change[Customer]{&Customer{"Ann", "DE"}})
	h.Invoke("shop/customer", "7", Change[Customer]{&Customer{"Ann", "JP"}})
	records := h.Egress("invoices")
	if len(records) != 1 {
		t.Fatalf("got %d invoices, want 1", len(records))
	}
	var got Invoice
	records[0].JSON(&got)
	if want := (Invoice{1, "Ann", "DE", 300}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
