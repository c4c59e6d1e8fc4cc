package stacktrace_test

import (
	"testing"

	"github.com/weir-run/weir/internal/base/stacktrace"
)

func TestStripKeepsEveryLineOfTheMessage(t *testing.T) {
	for _, c := range []struct{ message, trace string }{
		{"validation failed:\nqty must be positive", ""},
		{"unreachable:\n  broker kafka:9092", ""},
		{"panic: two\nlines (main.go:9)", "\n  main.check main.go:9\n  main.init.0.func1 main.go:14"},
		{"failed after step 2: panic: bug (main.go:9)", "\n  main.check main.go:9"},
		{"guest trapped: unreachable", stacktrace.Suffix("fatal error: out of memory\n.runtime.abort(i32) i32")},
	} {
		if got := stacktrace.Strip(c.message + c.trace); got != c.message {
			t.Errorf("got %q, want %q", got, c.message)
		}
	}
}
