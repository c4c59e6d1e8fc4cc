package warnings

import (
	"regexp"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/sdk/abi"
)

// marked matches the prefix with which an SDK gives a log line a code.
var marked = regexp.MustCompile(`^\[weir:([a-z0-9-]{1,40})\] `)

// unmarked lists the SDK warnings that have no prefix, by their start and a later phrase. Built
// modules contain these texts, so rows must not change.
var unmarked = []struct{ code, start, phrase string }{
	{"rounded-number", "JSON number ", " is rounded; to keep its digits"},
	{"state-not-migrated", "state ", " is not migrated, because "},
	{"ignored-result", "", " returned a value, which is ignored; to send it"},
	{"workflow-replay", "this module has Go's stock standard library", ""},
	{"unread-signal", "signal ", " went to a weir.Go branch "},
	{"unread-signal", "signal ", " went to an async function "},
	{"unread-signal", "a callback or async function has taken signal ", ""},
	{"unread-signal", "a then callback has taken signal ", ""},
	{"unread-signal", "a join or all was dropped after it took a signal", ""},
	{"workflow-cancellation", "the cancelled run ", " compensates"},
	{"workflow-cancellation", "a wait was cancelled during a call", ""},
	{"workflow-cancellation", "a shield was dropped before it finished", ""},
	{"unawaited-failure", "a weir.Go branch failed, and nothing awaited it", ""},
}

// JobLog returns a log function for guests that also raises the warnings among their lines. An SDK
// repeats a warning at the debug level to raise it without logging it.
func (c *Collector) JobLog(write func(level int, line []byte)) func(level int, line []byte) {
	return func(level int, line []byte) {
		if level == abi.LogWarn || level == abi.LogDebug {
			origin, text := abi.CutLogContext(string(line))
			if code, text := classify(text); code != "" {
				c.Raise(functions.Warning{Code: code, Subject: origin.Function, Text: text})
				if level == abi.LogDebug {
					return
				}
			}
		}
		write(level, line)
	}
}

// classify returns the code and text of a warning. The code of any other line is empty.
func classify(line string) (code, text string) {
	if match := marked.FindStringSubmatch(line); match != nil {
		return match[1], line[len(match[0]):]
	}
	for _, known := range unmarked {
		if strings.HasPrefix(line, known.start) && strings.Contains(line, known.phrase) {
			return known.code, line
		}
	}
	return "", line
}
