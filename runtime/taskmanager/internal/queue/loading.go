package queue

import (
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/loading"
)

// Marks counts messages by their mark; see package loading.
type Marks map[string]int64

// Total returns the number of marked messages.
func (marks Marks) Total() (total int64) {
	for _, n := range marks {
		total += n
	}
	return total
}

// LoadMarks counts the marked messages in parts.
func LoadMarks(parts []Part) Marks {
	var m functions.Message
	marks := Marks{}
	for _, part := range parts {
		if part.Spilled() {
			for mark, n := range part.segment.loadMarks {
				marks[mark] += n
			}
			continue
		}
		for run := part.Run; len(run) > 0; {
			n, err := functions.ParseMessage(run, &m)
			if err != nil {
				return unknownMarks // the executor reports the error
			}
			if mark := functions.Ext(m.Ext, functions.TagLoading); mark != nil {
				marks[string(mark)]++
			}
			run = run[n:]
		}
	}
	return marks
}

// markAll returns a copy of a valid run in which each message has a mark, unless that is empty. If
// quiet is set, those with an identity also get tags.Quiet.
func markAll(run []byte, mark string, quiet bool) (marked []byte) {
	var m functions.Message
	var ext []byte
	for len(run) > 0 {
		n, _ := functions.ParseMessage(run, &m)
		ext = append(ext[:0], m.Ext...)
		if mark != "" && functions.Ext(ext, functions.TagLoading) == nil {
			ext = loading.Mark(ext, mark)
		}
		if quiet && functions.Ext(ext, tags.Origin) != nil {
			ext = functions.AppendExt(ext, tags.Quiet, nil)
		}
		m.Ext = ext
		marked, run = functions.AppendMessage(marked, &m), run[n:]
	}
	return marked
}

// unknownMarks must not be modified.
var unknownMarks = Marks{loading.AnyIngress: 1}
