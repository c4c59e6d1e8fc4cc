package main

import (
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/weir-run/weir/internal/shared/deployplan"
)

func TestAWarningAmongTheChecksHasItsOwnLine(t *testing.T) {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 1, ' ', 0)
	planRows(&table{w}, &deployplan.Plan{Checked: []string{"a", "warning: b", "c"}})
	if err := w.Flush(); err != nil || out.String() != "warning b\nchecked a, c\n" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
