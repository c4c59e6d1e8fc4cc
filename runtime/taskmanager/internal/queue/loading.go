package queue

import (
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/loading"
)

// LoadMarks returns the ingresses whose marks the messages in parts have; see package loading. The
// result may have duplicates.
func LoadMarks(parts []Part) (marks []string) {
	var m functions.Message
	for _, part := range parts {
		if part.Spilled() {
			marks = append(marks, part.segment.loadMarks...)
			continue
		}
		for run := part.Run; len(run) > 0; {
			n, err := functions.ParseMessage(run, &m)
			if err != nil {
				return unknownMarks // the executor reports the error
			}
			if mark := functions.Ext(m.Ext, functions.TagLoading); mark != nil && !slices.Contains(marks, string(mark)) {
				marks = append(marks, string(mark))
			}
			run = run[n:]
		}
	}
	return marks
}

var unknownMarks = []string{loading.AnyIngress}
