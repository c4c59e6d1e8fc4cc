package main

import (
	"slices"
	"testing"
	"time"

	"github.com/weir-run/weir/sdk/go/weirtest"
)

func view(h *weirtest.Harness, key string, at time.Duration, v View) error {
	h.SetEventTime(weirtest.Epoch.Add(at))
	return h.Invoke("video/session", key, v).Err()
}

func expect(t *testing.T, h *weirtest.Harness, egress string, want ...Bill) {
	t.Helper()
	got := make([]Bill, len(h.Egress(egress)))
	for i, r := range h.Egress(egress) {
		r.JSON(&got[i])
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", egress, got, want)
	}
}

func TestAnOutOfOrderViewJoinsTwoSessions(t *testing.T) {
	h := weirtest.New(t)
	for _, minute := range []time.Duration{0, 50, 25, 200} {
		view(h, "ann/cats", minute*time.Minute, View{"acme", 25})
	}
	view(h, "bob/cats", day-time.Minute, View{"acme", 10}) // this session ends the next day
	expect(t, h, "bills")
	h.EndInput()
	expect(t, h, "bills", Bill{"acme", "2026-01-01", Charge{2, 120 + 50}, false}, Bill{"acme", "2026-01-02", Charge{1, 20}, false})
}

func TestOfflineViewsReviseABillForAWeek(t *testing.T) {
	h := weirtest.New(t)
	view(h, "ann/cats", time.Hour, View{"acme", 10})
	h.AdvanceWatermark(weirtest.Epoch.Add(2 * day))
	view(h, "bob/cats", time.Hour, View{"acme", 5})
	h.AdvanceWatermark(weirtest.Epoch.Add(8 * day))
	view(h, "eve/cats", time.Hour, View{"acme", 1})
	expect(t, h, "bills", Bill{"acme", "2026-01-01", Charge{1, 20}, false}, Bill{"acme", "2026-01-01", Charge{2, 30}, true})
	expect(t, h, "unbilled", Bill{"acme", "2026-01-01", Charge{1, 2}, false})
	if h.HasWindowState("video/session", "ann/cats") || h.HasWindowState("video/bill", "acme") {
		t.Error("expired windows still have state")
	}
}

func TestAnInvalidViewIsNotBilled(t *testing.T) {
	h := weirtest.New(t)
	if view(h, "ann/cats", 0, View{"acme", -5}) == nil {
		t.Error("a negative duration was accepted")
	}
	h.EndInput()
	expect(t, h, "bills")
}
