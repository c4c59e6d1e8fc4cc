package executor

import (
	"fmt"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/stacktrace"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/output"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

// failureLines is the number of failures per second that a task writes to the job's log.
const failureLines = 50

// functionLog writes to the job's log for one set of instances.
type functionLog struct {
	plan    *plan.Plan
	write   func(level int, text []byte)
	running *batch.Batch // nil between calls

	second   int64 // of Scope.Steady
	failures int   // in that second
}

// guest writes a guest's line. Standard output and older SDKs have no context, so it adds what the
// running batch reveals.
func (l *functionLog) guest(level int, line []byte) {
	c, text := abi.CutLogContext(string(line))
	if b := l.running; c.Function == "" && b != nil && !b.Mixed() {
		if c.Function = l.plan.Functions[b.Groups[0].Target].Name.String(); b.NumGroups == 1 {
			c.Key = string(b.Messages[0].Key)
		}
	}
	l.write(level, append(c.Append(nil), text...))
}

// logFailure writes a failed invocation to the job's log.
func (x *Executor) logFailure(level int, m *functions.Message, outcome, cause string) {
	l := x.runner.log
	if l.write == nil {
		return
	}
	if second := x.scope.Steady / 1000; second != l.second {
		l.second, l.failures = second, 0
	}
	if l.failures++; l.failures > failureLines {
		if l.failures == failureLines+1 {
			l.write(abi.LogWarn, fmt.Appendf(nil, "more than %d failures in one second; the others are not logged", failureLines))
		}
		return
	}
	cause = cause[:min(len(cause), output.MaxCauseBytes)]
	function, key := functions.UserAddress(x.scope.Plan.Functions[m.Target].Name, m.Key)
	c := abi.LogContext{Function: function.String(), Key: string(key), Source: stacktrace.Source(cause)}
	message, _, _ := strings.Cut(stacktrace.Strip(cause), "\n    at ") // a JavaScript stack
	l.write(level, fmt.Appendf(c.Append(nil), "%s: %s", outcome, message))
}
