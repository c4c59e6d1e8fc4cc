package functions

import "time"

// WarningChainedWindows is the code of the warning that a window may have a wrong total. It outlasts a
// deployment, because so does the total.
const WarningChainedWindows = "chained-windows"

// While its cause lasts, a warning is raised far more often than it is logged, so that it returns
// at once after it was dismissed.
const (
	WarningRaiseInterval = 100 * time.Millisecond
	WarningLogInterval   = time.Minute
	// WarningRepeatLevel is the slog level, below that for debugging, of a warning that is only raised.
	WarningRepeatLevel = -8
)

// Warning reports that a job's results may be wrong, although nothing has failed.
type Warning struct {
	Code    string `json:"code" doc:"Kind of problem, such as rounded-number. See docs/reference/warnings.md."`
	Subject string `json:"subject,omitempty" doc:"Function, ingress or module that has the problem."`
	Text    string `json:"text" doc:"What is wrong, and what to do."`
}

func (w Warning) String() string {
	if w.Subject == "" {
		return w.Text
	}
	return w.Subject + ": " + w.Text
}
