package main

import (
	"slices"
	"testing"

	"github.com/weir-run/weir/sdk/go/weirtest"
)

func TestCountsAreReportedOnceAtTheEnd(t *testing.T) {
	h := weirtest.New(t)
	route := weirtest.Route{Steps: []string{"words/split"}, Targets: []string{"words/count"}}
	for _, line := range []string{"The café, the river.", "", "CAFÉ -- the"} {
		if _, err := h.RunSteps(route, "", line); err != nil {
			t.Fatal(err)
		}
		h.AdvanceWatermark(h.Now())
	}
	h.EndInput()
	var got []Count
	for _, r := range h.Egress("counts") {
		var c Count
		r.JSON(&c)
		got = append(got, c)
	}
	if want := []Count{{"the", 3}, {"café", 2}, {"river", 1}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
