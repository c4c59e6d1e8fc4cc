package taskmanager

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
)

// The functions of testdata/decoded alias their states, set values that JSON refuses or changes, and
// fail. A poll of one record is the plain path, in which every Get decodes and every Set encodes.
func TestGoStatesHaveTheSameResultsHoweverTheirMessagesAreBatched(t *testing.T) {
	const records, keys = 6000, 12
	module := loadGuest(t, guesttest.Build(t, "./testdata/decoded"))
	for i, f := range module.Description.Functions {
		t.Run(f.Type.Name, func(t *testing.T) {
			description := module.Description
			description.Functions = slices.Clone(description.Functions)
			description.Functions[i].Type = benchCounter
			single, large := newBacklog(uint64(i), records, keys), newBacklog(uint64(i), records, keys)
			single.most = 1
			want, got := drainBacklog(t, single, functions.Release060, module, &description), drainBacklog(t, large, functions.Release070, module, &description)
			if len(want.output) != keys+1 || want.failures < records/100 || got.failures != want.failures {
				t.Errorf("%d keys have output; %d invocations failed, and %d in batches", len(want.output)-1, want.failures, got.failures)
			}
			if a, b := fmt.Sprint(got.state), fmt.Sprint(want.state); a != b {
				t.Errorf("the states are %.500s, want %.500s", a, b)
			}
			for key, outputs := range want.output {
				for n := range max(len(outputs), len(got.output[key])) {
					if a, b := nth(got.output[key], n), nth(outputs, n); a != b {
						t.Fatalf("output %d of key %q:\n got %s\nwant %s", n, key, a, b)
					}
				}
			}
		})
	}
}

func nth(s []string, n int) string {
	if n >= len(s) {
		return "nothing"
	}
	return s[n]
}
