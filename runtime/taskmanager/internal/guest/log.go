package guest

import (
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/capture"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/sdk/abi"
)

// functionLog writes to the job's log for one set of instances.
type functionLog struct {
	plan    *plan.Plan
	write   func(level int, text []byte)
	running *batch.Batch    // nil between calls
	record  *capture.Record // nil unless the running call is recorded
	muted   bool            // the call repeats work that has been logged
}

// guest writes a guest's line. Standard output and older SDKs have no context, so it adds what the
// running batch reveals.
func (l *functionLog) guest(level int, line []byte) {
	if l.muted {
		return
	}
	c, text := abi.CutLogContext(string(line))
	if b := l.running; c.Function == "" && b != nil && !b.Mixed() {
		if c.Function = l.plan.Functions[b.Groups[0].Target].Name.String(); b.NumGroups == 1 {
			c.Key = string(b.Messages[0].Key)
		}
	}
	line = append(c.Append(nil), text...)
	if l.record != nil {
		l.record.Log(level, line)
	}
	l.write(level, line)
}
