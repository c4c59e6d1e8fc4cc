package output

import "sync"

// letterLines is the number of failed messages that a job logs per second.
const letterLines = 10

// LogLimiter rate-limits the log lines about failed messages. A worker's tasks share one.
type LogLimiter struct {
	mu         sync.Mutex // guards the fields below
	began      int64      // start of the current second, in Unix milliseconds
	lines      int        // lines logged since then
	suppressed int
}

// next reports whether a line may be logged, and how many were suppressed before it.
func (l *LogLimiter) next(now int64) (suppressed int, logged bool) {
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

// LogFailure logs a warning about one message, subject to the rate limit.
func (o *Buffer) LogFailure(line string, args ...any) {
	suppressed, logged := o.limiter.next(o.scope.Now)
	if suppressed > 0 {
		o.scope.Log.Warn("too many failed messages; some were not logged", "messages", suppressed, "limit", letterLines)
	}
	if logged {
		o.scope.Log.Warn(line, args...)
	}
}
