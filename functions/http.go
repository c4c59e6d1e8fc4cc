package functions

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"
)

// HTTPSettings is the http section of a job.
type HTTPSettings struct {
	// RequestHeaders lists the request headers that functions can read, in lower case.
	RequestHeaders []string `json:"requestHeaders,omitempty"`
	// CallsDisabled makes every service call fail without sending a request.
	CallsDisabled bool `json:"callsDisabled,omitempty"`
	// After lists the ingresses whose initial data must be processed before requests are accepted.
	After []string `json:"after,omitempty"`
	// Callers lists the jobs of other namespaces that may call this job, as NAMESPACE/JOB or NAMESPACE/*.
	Callers []string `json:"callers,omitempty"`
	HTTPPolicy
}

// HandlerSpec is a named handler of a function type.
type HandlerSpec struct {
	Name   string `json:"name"`
	Access string `json:"access"` // write, read or internal
}

func (p *parsing) httpSettings(o *object) (s HTTPSettings) {
	for _, name := range o.field("requestHeaders").doc("[Request headers](../http.md#requests-and-responses) that functions can read.").texts() {
		s.RequestHeaders = append(s.RequestHeaders, strings.ToLower(name))
	}
	s.CallsDisabled = !o.field("calls").doc("If `false`, calls to [services](../services.md) fail without being sent.").flag(true)
	s.After = o.field("after").doc("Requests get 503 until these ingresses are [loaded](sources.md#loading-reference-data).").texts()
	s.Callers = o.field("callers").
		doc("The jobs of other namespaces that may [call this job](service-calls.md#access), as `NAMESPACE/JOB` or `NAMESPACE/*`.").texts()
	s.HTTPPolicy = p.httpPolicy(o)
	o.done()
	return s
}

func (j *Job) checkHTTP(f *findings) {
	j.HTTP.check(f)
	j.checkCallers(f)
	tooMany(f, "http.requestHeaders", len(j.HTTP.RequestHeaders))
	for i, name := range j.HTTP.RequestHeaders {
		path := fmt.Sprintf("http.requestHeaders[%d]", i)
		switch err := CheckHeader(name, ""); {
		case err != nil:
			f.add(path, "", "%v", err)
		case name != strings.ToLower(name) || strings.Contains(name, "*"):
			f.add(path, "", "%q must be the full name of a header, in lower case", name)
		case name == "authorization":
			f.add(path, "set http.auth, and read the user's verified claims instead", "functions cannot read Authorization, because it carries credentials for Weir")
		}
	}
}

func checkHandlers(f *findings, path string, spec *FunctionSpec) {
	if len(spec.Handlers) > maxParts {
		f.add(path, "", "function %s has %d handlers; the limit is %d", spec.Type, len(spec.Handlers), maxParts)
		return
	}
	for i, h := range spec.Handlers {
		if err := checkName(h.Name); err != nil {
			f.add(path, "", "handler %q of function %s: %v", h.Name, spec.Type, err)
		}
		if slices.ContainsFunc(spec.Handlers[:i], func(other HandlerSpec) bool { return other.Name == h.Name }) {
			f.add(path, "register it once", "handler %q of function %s is registered twice", h.Name, spec.Type)
		}
		oneOf(f, path+".access", h.Access, "write", "read", "internal")
	}
}

// ConnectionHeader reports whether a lower-case header name describes a connection or the framing
// of a message. Functions can neither read nor set these headers.
func ConnectionHeader(name string) bool {
	switch name {
	case "connection", "content-length", "expect", "host", "keep-alive", "proxy-authorization",
		"proxy-connection", "te", "trailer", "transfer-encoding", "upgrade":
		return true
	}
	return false
}

// CheckHeader validates an HTTP header that a job sets. The error never contains the value.
func CheckHeader(name, value string) error {
	separator := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }
	control := func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }
	switch {
	case name == "" || len(name) > maxNameBytes || strings.ContainsFunc(name, separator):
		return fmt.Errorf("%.64q is not a valid header name", name)
	case ConnectionHeader(strings.ToLower(name)):
		return fmt.Errorf("header %s is managed by Weir", name)
	case strings.ContainsFunc(value, control) || !utf8.ValidString(value):
		return fmt.Errorf("the value of header %s has a control character or is not UTF-8", name)
	}
	return nil
}

// HTTPHeaders iterates over the headers among extensions, except for pseudo-headers.
func HTTPHeaders(ext []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for tag, v := range Exts(ext) {
			name, value, ok := SplitHeader(v)
			if tag == TagHeader && ok && (len(name) == 0 || name[0] != ':') && !yield(name, value) {
				return
			}
		}
	}
}
