package statequery

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestExcerptsContainTheFirstDifference(t *testing.T) {
	for _, before := range []int{0, 10, 341, 5000} {
		for _, after := range []int{0, 5000} {
			text := func(word string) string { return strings.Repeat("€", before) + word + strings.Repeat("€", after) }
			a, b := excerpts(text("paid"), text("failed"))
			if !strings.Contains(a, "paid") || !strings.Contains(b, "failed") || !utf8.ValidString(a+b) || len(b) > maxShownBytes+len("……") {
				t.Errorf("%d characters before and %d after: %q and %q", before, after, a, b)
			}
		}
	}
}
