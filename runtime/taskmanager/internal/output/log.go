package output

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/loglimit"
	"github.com/weir-run/weir/internal/base/stacktrace"
	"github.com/weir-run/weir/sdk/abi"
)

// failureLines is the number of failures per second that a task writes to the job's log.
const failureLines = 50

// letterLines is the number of failed messages that a job logs per second.
const letterLines = 10

// LogLimiter rate-limits the log lines about failed messages. A worker's tasks share one.
type LogLimiter struct {
	Quiet bool // allow no lines

	mu         sync.Mutex // guards the fields below
	began      int64      // start of the current second, in Unix milliseconds
	lines      int        // lines logged since then
	suppressed int
}

// next reports whether a line may be logged, and how many were suppressed before it.
func (l *LogLimiter) next(now int64) (suppressed int, logged bool) {
	if l.Quiet {
		return 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now >= l.began+1000 || now < l.began-1000 {
		l.began, l.lines = now, 0
	}
	if l.lines == letterLines {
		l.suppressed++
		return 0, false
	}
	l.lines++
	suppressed, l.suppressed = l.suppressed, 0
	return suppressed, true
}

// LogFailure writes a warning about one message to the server's log, subject to the rate limit. The
// caller must also call LogToJob, because weir dev prints only that.
func (o *Buffer) LogFailure(line string, args ...any) {
	suppressed, logged := o.limiter.next(o.scope.Now)
	if suppressed > 0 {
		o.scope.Log.Warn("too many failed messages; some were not logged", "messages", suppressed, "limit", letterLines)
	}
	if logged {
		o.scope.Log.Warn(line, args...)
	}
}

// jobLog is where a task's failures go for weir logs.
type jobLog struct {
	write    func(level int, text []byte)
	second   int64 // of Scope.Steady
	failures int   // in that second
	remote   loglimit.Bucket
}

// SetJobLog sets the destination of LogToJob and LogRemote.
func (o *Buffer) SetJobLog(write func(level int, text []byte)) {
	o.jobLog.write, o.jobLog.remote = write, loglimit.New(write, loglimit.DefaultRate)
}

// LogRemote writes a line of a remote function to the job's log. A task's remote functions share the
// limit of one WASM instance.
func (o *Buffer) LogRemote(level int, line []byte) {
	o.jobLog.remote.Refill(time.UnixMilli(o.scope.Steady))
	o.jobLog.remote.Line(level, line)
}

// LogToJob writes a failure to the job's log, with the source line that its cause names.
func (o *Buffer) LogToJob(level int, function, key, outcome, cause string) {
	l := &o.jobLog
	if l.write == nil {
		return
	}
	if second := o.scope.Steady / 1000; second != l.second {
		l.second, l.failures = second, 0
	}
	if l.failures++; l.failures > failureLines {
		if l.failures == failureLines+1 {
			l.write(abi.LogWarn, fmt.Appendf(nil, "more than %d failures in one second; the others are not logged", failureLines))
		}
		return
	}
	cause = cause[:min(len(cause), MaxCauseBytes)]
	c := abi.LogContext{Function: function, Key: key, Source: stacktrace.Source(cause)}
	message, _, _ := strings.Cut(stacktrace.Strip(cause), "\n    at ") // a JavaScript stack
	l.write(level, fmt.Appendf(c.Append(nil), "%s: %s", outcome, message))
}

// Warn raises a warning about the correctness of a function, and writes it to the job's log.
func (o *Buffer) Warn(code, function, key, outcome, cause string) {
	o.Raise(code, function, key, outcome, cause)
	o.LogToJob(abi.LogWarn, function, key, outcome, cause)
}

// Raise is Warn without the log line.
func (o *Buffer) Raise(code, subject, key, outcome, cause string) {
	o.scope.Warnings.Raise(functions.Warning{Code: code, Subject: subject, Text: fmt.Sprintf("%s: %s (key %.100q)", outcome, cause, key)})
}

func (o *Buffer) logLetter(l *Letter) {
	outcome := "failed, dead letter"
	if l.Function == "" {
		outcome = Truncate(l.Where) + " is invalid, dead letter"
	}
	o.LogToJob(abi.LogError, l.Function, l.Address, outcome, l.Cause)
	o.LogFailure("dead letter", "address", Truncate(l.Function+"/"+l.Address), "from", Truncate(l.Where),
		"cause", Truncate(stacktrace.Strip(l.Cause)))
}
