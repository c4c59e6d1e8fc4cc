package functions

// Warning reports that a job's results may be wrong, although nothing has failed.
type Warning struct {
	Code    string `json:"code" doc:"Kind of problem, such as rounded-number. See docs/warnings.md."`
	Subject string `json:"subject,omitempty" doc:"Function, ingress or module that has the problem."`
	Text    string `json:"text" doc:"What is wrong, and what to do."`
}

func (w Warning) String() string {
	if w.Subject == "" {
		return w.Text
	}
	return w.Subject + ": " + w.Text
}
