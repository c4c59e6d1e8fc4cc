package apiclient

import (
	"net/url"
	"strings"
)

// Path escapes and joins path segments. It also escapes "." and "..", which would be normalized
// away.
func Path(parts ...string) string {
	var b strings.Builder
	for _, part := range parts {
		b.WriteByte('/')
		if strings.Trim(part, ".") == "" {
			b.WriteString(strings.ReplaceAll(part, ".", "%2E"))
			continue
		}
		b.WriteString(url.PathEscape(part))
	}
	return b.String()
}

// JobAction returns the path of an action on a job, such as "pause".
func JobAction(job, verb string) string { return Path("v1", "jobs", job) + ":" + verb }

// StatePath returns the path of a function's state in a job.
func StatePath(job, function string) string {
	namespace, name, _ := strings.Cut(function, "/")
	return Path("v1", "jobs", job, "state", namespace, name)
}

// Query returns a query string from name and value pairs, omitting empty values.
func Query(pairs ...string) string {
	values := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			values.Set(pairs[i], pairs[i+1])
		}
	}
	if len(values) == 0 {
		return ""
	}
	return "?" + values.Encode()
}
