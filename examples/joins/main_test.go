package main

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/sdk/go/weirtest"
)

const day = 24 * time.Hour

func produce(h *weirtest.Harness, target string, at time.Duration, value any) {
	h.SetEventTime(weirtest.Epoch.Add(at))
	h.DeliverTo(target, "in", "k", value)
}

// expect ends the input, and compares an egress with records in the form "TIME VALUE".
func expect(t *testing.T, h *weirtest.Harness, egress string, want ...string) {
	t.Helper()
	h.EndInput()
	var got []string
	for _, r := range h.Egress(egress) {
		got = append(got, fmt.Sprint(r.Timestamp.Sub(weirtest.Epoch).Hours(), "h ", r.String()))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", egress, got, want)
	}
}

func TestAnOrderGetsThePriceOfItsTime(t *testing.T) {
	h := weirtest.New(t)
	produce(h, "shop/item#order", 2*day, Order{ID: "at the change"})
	produce(h, "shop/item#price", 2*day, Price{350})
	produce(h, "shop/item#price", day, Price{300})
	produce(h, "shop/item#order", day+time.Hour, Order{ID: "between"})
	produce(h, "shop/item#order", 0, Order{ID: "before"})
	expect(t, h, "priced", `0h {"id":"before","cents":null}`, `25h {"id":"between","cents":300}`, `48h {"id":"at the change","cents":350}`)
}

func TestAPurchaseIsPairedWithTheClicksOfTheHourBefore(t *testing.T) {
	h := weirtest.New(t)
	produce(h, "shop/user#purchase", 2*time.Hour, Event{"p"})
	for id, at := range map[string]time.Duration{"old": time.Hour - time.Millisecond, "first": time.Hour, "last": 2 * time.Hour, "new": 2*time.Hour + time.Millisecond} {
		produce(h, "shop/user#click", at, Event{id})
	}
	expect(t, h, "attributed", `2h {"purchase":"p","click":"first"}`, `2h {"purchase":"p","click":"last"}`)
}

func TestOneAlertPassesInSevenDays(t *testing.T) {
	h := weirtest.New(t)
	for _, n := range []time.Duration{29, 0, 1, 10, 20} {
		produce(h, "shop/alert", n*day, Event{fmt.Sprint(int(n))})
	}
	expect(t, h, "notified", `0h {"id":"0"}`, `240h {"id":"10"}`, `480h {"id":"20"}`, `696h {"id":"29"}`)
	if _, exists := h.Bytes("shop/alert", "k", "muted"); exists {
		t.Error("the key still has state")
	}
}
