package main

import (
	"strings"
	"testing"
)

func TestExcerptsShowTheFirstDifference(t *testing.T) {
	pad := func(n int) string { return strings.Repeat("ä", n) }
	for _, c := range [][4]string{
		{pad(39) + "1", pad(39) + "2", pad(39) + "1", pad(39) + "2"},
		{"", pad(99), "", pad(40) + "…"},
		{pad(99), pad(99) + "2" + pad(99), "…" + pad(20), "…" + pad(20) + "2" + pad(19) + "…"},
	} {
		if a, b := excerpts(c[0], c[1]); a != c[2] || b != c[3] {
			t.Errorf("got %q and %q, want %q", a, b, c[2:])
		}
	}
}
