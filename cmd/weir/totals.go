package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// describeTotals calls line with a label and a text for each ingress, and for each window function
// with late records. t may be nil.
func describeTotals(t *checkpoint.Totals, line func(label, text string)) {
	if t == nil {
		return
	}
	note := ""
	if t.Incomplete {
		note = " (without the records that an earlier release of Weir read)"
	}
	for _, id := range slices.Sorted(maps.Keys(t.Ingresses)) {
		in := t.Ingresses[id]
		line("ingress", fmt.Sprintf("%s: %s read = %s delivered + %s filtered + %s skipped + %s dead-lettered%s",
			printable(id), count(in.Read), count(in.Delivered), count(in.Filtered), count(in.Skipped), count(in.DeadLettered), note))
	}
	for _, function := range slices.Sorted(maps.Keys(t.Late)) {
		text := fmt.Sprintf("%s: %s dropped as late", printable(function), plural(int64(t.Late[function]), "record"))
		if lost := t.LateNotKept[function]; lost > 0 {
			text += fmt.Sprintf(", of which %s exceeded the limit for recovery", count(lost))
		}
		line("window", text)
	}
}
