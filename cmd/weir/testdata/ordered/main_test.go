package main

import (
	"os"
	"strings"
	"testing"

	"github.com/weir-run/weir/sdk/go/weirtest"
)

func TestScript(t *testing.T) {
	script, err := os.ReadFile("script.txt")
	if err != nil {
		t.Fatal(err)
	}
	h, seen := weirtest.New(t), 0
	check := func(got, want string) {
		for _, r := range h.Egress("out")[seen:] {
			got, seen = got+" | "+r.String(), seen+1
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	route := weirtest.Route{Steps: []string{"test/split", "test/parse"}, Targets: []string{"test/item"}}
	for line := range strings.SplitSeq(strings.TrimSpace(string(script)), "\n") {
		record, _, _ := strings.Cut(line, " | ")
		if _, err := h.RunSteps(route, "", record); (err != nil) != strings.Contains(record, "malformed") {
			t.Errorf("%s: %v", record, err)
		}
		check(record, line)
	}
	h.EndInput()
	check("end", "end | timer:80:x 75/74 | ring-x 80/80 | timer:95:y 90/89 | ring-y 95/253402300799999")
}
