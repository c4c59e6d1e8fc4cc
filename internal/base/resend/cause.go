package resend

// causeHeader is the header of a refusal, or of the response to a probe, that names the limit which
// holds a job's calls. It is not part of the problem, because end users must not see it. No listener
// sends the headers of such responses to a client.
const causeHeader = "weir-cause"

// CauseHeader returns the headers of a response that names a limit, or nil if cause is empty.
func CauseHeader(cause string) [][2]string {
	if cause == "" {
		return nil
	}
	return [][2]string{{causeHeader, cause}}
}

// Cause reverses CauseHeader.
func Cause(header [][2]string) string {
	if len(header) == 1 && header[0][0] == causeHeader {
		return header[0][1]
	}
	return ""
}
