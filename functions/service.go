package functions

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const kindService = "weir.v1/service"

// Service is an HTTP service, or another job, that the job's functions may call (kind weir.v1/service).
type Service struct {
	ID          string        `json:"id"`
	URL         string        `json:"url"`         // base URL; no call leaves it
	Timeout     time.Duration `json:"timeout"`     // per attempt
	Concurrency int           `json:"concurrency"` // requests in flight, divided among the tasks
	Retry       Retry         `json:"retry"`
	RetryOn     []int         `json:"retryOn,omitempty"` // statuses
	// Headers are added to every request. Their references are unresolved; see ResolveSecret.
	Headers map[string]string `json:"headers,omitempty"`
	// Job replaces URL with a job of this cluster, as NAME or NAMESPACE/NAME.
	Job string `json:"job,omitempty"`
	ServiceOptions
}

// PendingCall is the stored description of a service call that has no result yet.
type PendingCall struct {
	Service   string `json:"service"`
	Method    string `json:"method"`
	Path      string `json:"path"`
	Handler   string `json:"handler"`            // receives the result
	Attempts  int    `json:"attempts,omitempty"` // that have failed
	LastError string `json:"lastError,omitempty"`
}

const (
	defaultServiceTimeout     = 10 * time.Second
	maxServiceTimeout         = 15 * time.Minute
	defaultServiceConcurrency = 32
	maxServiceConcurrency     = 1024
	maxServicePath            = 8 << 10
)

var defaultServiceRetry = Retry{Attempts: 10, Backoff: 500 * time.Millisecond, MaxBackoff: time.Minute}

// Service returns the service with the given ID, or nil.
func (j *Job) Service(id string) *Service {
	for i := range j.Services {
		if j.Services[i].ID == id {
			return &j.Services[i]
		}
	}
	return nil
}

func (p *parsing) service(o *object) {
	id := o.required("id", "name the service, such as payments")
	base := o.field("url")
	s := Service{
		ID:          id.text(""),
		URL:         base.text(""),
		Job:         o.field("job").doc("A job to call instead of a URL, as `NAME` or `NAMESPACE/NAME`.").text(""),
		Timeout:     o.field("timeout").duration(defaultServiceTimeout),
		Concurrency: o.field("concurrency").integer(defaultServiceConcurrency),
		Retry:       p.retry(o.field("retry").object(), defaultServiceRetry),
		RetryOn:     []int{408, 425, 429, 500, 502, 503, 504},
	}
	s.parseOptions(o)
	if statuses := o.field("retryOn"); statuses.present() {
		s.RetryOn = nil
		for _, status := range statuses.list() {
			s.RetryOn = append(s.RetryOn, status.integer(0))
		}
	}
	headers := o.field("headers").object()
	for _, name := range headers.order {
		if s.Headers == nil {
			s.Headers = map[string]string{}
		}
		v := headers.entry(name)
		s.Headers[name] = v.secret()
		if looksSecret(name) && literal(s.Headers[name]) {
			p.warn(v, "this header will be stored in plain text; "+useReference)
		}
	}
	if s.Job != "" {
		s.parseJob(o)
	} else if !base.present() {
		base.problem("set the base URL, such as https://payments.example.com/v1, or name a job", "url is missing")
	}
	o.done()
	p.job.Services = append(p.job.Services, s)
}

func looksSecret(header string) bool {
	return slices.ContainsFunc([]string{"auth", "key", "token", "secret", "cookie"}, func(word string) bool {
		return strings.Contains(strings.ToLower(header), word)
	})
}

func (j *Job) checkServices(f *findings) {
	tooMany(f, "services", len(j.Services))
	seen := map[string]string{}
	for i := range j.Services {
		s, path := &j.Services[i], fmt.Sprintf("services[%d]", i)
		checkID(f, path+".id", "service", s.ID)
		unique(f, seen, path+".id", "service", s.ID)
		s.checkTarget(f, path)
		if s.Timeout < time.Millisecond || s.Timeout > maxServiceTimeout {
			f.add(path+".timeout", "", "timeout %v is not between 1ms and %v", s.Timeout, maxServiceTimeout)
		}
		within(f, path+".concurrency", int64(s.Concurrency), 1, maxServiceConcurrency)
		checkRetry(f, path+".retry", s.Retry)
		s.checkOptions(f, path)
		for _, status := range s.RetryOn {
			within(f, path+".retryOn", int64(status), 400, 599)
		}
		tooMany(f, path+".headers", len(s.Headers))
		names := map[string]bool{"idempotency-key": true}
		for _, name := range slices.Sorted(maps.Keys(s.Headers)) {
			at := fmt.Sprintf("%s.headers[%s]", path, name)
			if err := CheckHeader(name, s.Headers[name]); err != nil {
				f.add(at, "", "%v", err)
			} else if names[strings.ToLower(name)] {
				f.add(at, "remove it", "header %s is already set", name)
			}
			names[strings.ToLower(name)] = true
		}
	}
}

// checkBaseURL does not quote the URL in its error, because it may contain a password.
func checkBaseURL(base string) error {
	u, err := url.Parse(base)
	switch {
	case err != nil || len(base) > maxAddress || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return errors.New("is not an http or https URL")
	case u.User != nil:
		return errors.New("contains credentials; put them in headers")
	case strings.ContainsAny(base, "?# "):
		return errors.New("has a query, a fragment or a space")
	}
	if _, err := strconv.ParseUint(u.Port(), 10, 16); err != nil && u.Port() != "" {
		return errors.New("has an invalid port")
	}
	return nil
}

// Resolve appends a function's path and query to the base URL. It refuses every path that a server
// or a proxy might resolve to a location outside the base URL.
func (s *Service) Resolve(target string) (string, error) {
	path, _, _ := strings.Cut(target, "?")
	decoded, err := url.PathUnescape(path)
	switch { // errors reach logs and the history of keys, so they omit the query
	case len(target) > maxServicePath:
		return "", fmt.Errorf("the path has %d bytes; the limit is %d", len(target), maxServicePath)
	case err != nil || strings.ContainsFunc(target, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' || r == '\\' }):
		return "", fmt.Errorf("path %.200q or its query has a character that must be percent-encoded", path)
	case path == "":
		return s.URL + target, nil
	case path[0] != '/' || strings.HasPrefix(decoded, "//"):
		return "", fmt.Errorf("path %.200q must start with one /; it is relative to the service's URL", path)
	case traverses(decoded):
		return "", fmt.Errorf("path %.200q could leave the service's URL; remove \"..\" segments, control characters and double encoding", path)
	}
	return strings.TrimSuffix(s.URL, "/") + target, nil
}

// traverses reports whether a decoded path may name a parent directory. Some servers decode twice,
// treat \ as /, or ignore ;parameters, trailing spaces and control characters.
func traverses(path string) bool {
	lower := strings.ToLower(path)
	for _, escape := range []string{"%2e", "%2f", "%5c", "%25", "%u"} {
		if strings.Contains(lower, escape) {
			return true
		}
	}
	for segment := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' || r == '\\' }) {
		if rest, ok := strings.CutPrefix(segment, ".."); ok && (rest == "" || strings.Contains(";?#% ", rest[:1])) {
			return true
		}
	}
	return strings.ContainsFunc(path, func(r rune) bool { return r < ' ' || r == '\uFFFD' })
}
