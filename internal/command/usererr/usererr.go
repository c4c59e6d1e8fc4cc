// Package usererr defines errors that carry advice and an exit code, so that the packages behind
// the weir command can explain a failure without printing it.
package usererr

import "fmt"

// The exit codes of the weir command. Scripts depend on them.
const (
	ExitOK          = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitUnreachable = 3 // the server or broker cannot be reached
	ExitTimeout     = 4
	ExitNotLeading  = 5 // a JobManager lost leadership and should be restarted
)

// Error is an error that is ready to show to a user.
type Error struct {
	Code    int      // exit code
	Message string   // what failed, and where
	Hints   []string // what to do next, one line each
}

func (e *Error) Error() string { return e.Message }

// New returns an Error with ExitFailed.
func New(message string, hints ...string) error {
	return &Error{Code: ExitFailed, Message: message, Hints: hints}
}

// Usagef returns an Error with ExitUsage, for a mistake on the command line.
func Usagef(format string, args ...any) error {
	return &Error{Code: ExitUsage, Message: fmt.Sprintf(format, args...)}
}

// Hinted is any error with advice to print after it.
type Hinted struct {
	error
	Hints []string
}

func (h *Hinted) Unwrap() error { return h.error }

// WithHint adds advice to an error without changing its exit code.
func WithHint(err error, hints ...string) error { return &Hinted{err, hints} }
