package outbound

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
)

// These follow the Fetch standard.
const maxRedirects = 20

var (
	redirectStatuses  = []int{301, 302, 303, 307, 308}
	bodyHeaders       = []string{"content-encoding", "content-language", "content-location", "content-type"}
	credentialHeaders = []string{"authorization", "cookie"}
)

// resolveFetch turns a new fetch into a call to the service that its URL belongs to.
func (c *call) resolveFetch(job *functions.Job) error {
	c.Fetch = true
	c.dropHeaders(func(name string) bool {
		return functions.ConnectionHeader(name) || reserved(name) && name != idempotencyHeader
	})
	if err := c.aim(job, c.Path); err != nil {
		return err
	}
	return checkContent(c.Method, c.headers, c.timer.Message.Value, router.MaxFetchBody)
}

// aim directs the call to an absolute URL.
func (c *call) aim(job *functions.Job, absolute string) error {
	service, path := job.ServiceFor(absolute)
	if service == nil {
		origin, target := functions.SplitURL(absolute)
		if origin == "" {
			return errors.New("the URL must start with http:// or https://, and have a host and no credentials")
		}
		target, _, _ = strings.Cut(target, "?") // a query may hold a key
		return fmt.Errorf("%.200q is not under the url of any service; declare one in module.yaml", origin+target)
	}
	if _, err := service.Resolve(path); err != nil {
		return err
	}
	c.Service, c.Path = service.ID, path
	return nil
}

// redirectIn returns the Location of a redirect that the call follows, or "".
func (c *call) redirectIn(r *attempt) string {
	if !c.Fetch || r.err != nil || !slices.Contains(redirectStatuses, r.response.Status) ||
		string(abi.PseudoHeader(c.headers, abi.HeaderRedirect)) != abi.RedirectFollow {
		return ""
	}
	for _, h := range r.response.Header {
		if h[0] == "location" {
			return h[1]
		}
	}
	return ""
}

// redirect turns the call into the request for a redirect's location.
func (c *call) redirect(job *functions.Job, r *attempt, location string) error {
	if c.Redirects == maxRedirects {
		return fmt.Errorf("there are more than %d redirects", maxRedirects)
	}
	from, err := r.request.Service.Resolve(c.Path)
	if err != nil {
		return err
	}
	to, err := resolveLocation(from, location)
	if err != nil {
		return errors.New("its Location is not a valid URL")
	}
	if err := c.aim(job, to); err != nil {
		return err
	}
	c.URL, c.LastError, c.Earlier = to, "", nil
	c.Redirects++
	if status := r.response.Status; status == http.StatusSeeOther && c.Method != "HEAD" || status < http.StatusSeeOther && c.Method == "POST" {
		c.Method, c.timer.Message.Value = "GET", nil
		c.dropHeaders(func(name string) bool { return slices.Contains(bodyHeaders, name) })
	}
	before, _ := functions.SplitURL(from)
	if after, _ := functions.SplitURL(to); after != before {
		c.dropHeaders(func(name string) bool { return slices.Contains(credentialHeaders, name) })
	}
	return nil
}

func resolveLocation(base, location string) (string, error) {
	location, _, _ = strings.Cut(location, "#")
	var escaped []byte
	for _, b := range []byte(location) {
		if b <= ' ' || b > '~' {
			escaped = fmt.Appendf(escaped, "%%%02X", b)
		} else {
			escaped = append(escaped, b)
		}
	}
	u, err := url.Parse(base)
	if err == nil {
		u, err = u.Parse(string(escaped))
	}
	if err != nil {
		return "", err
	}
	return u.String(), nil
}

// follow replaces the stored call by the redirected one. That has the secrets and limits of its own
// service, and its retries do not repeat the first request.
func (d *Dispatcher) follow(c *call, r *attempt, location string) error {
	t := r.ticket
	d.health.attempted(t, "")
	if err := c.redirect(d.Scope.Plan.Job, r, location); err != nil {
		return d.complete(t, c, d.refuse(c, fmt.Errorf("cannot follow a redirect of service %s: %w", c.Service, err)))
	}
	d.forget(t)
	t = d.track(new(t.entry()), c)
	t.unrecorded, t.awaited = r.resumed, r.ticket.awaited
	t.line.push(t)
	return d.save(t, c)
}

// refuse returns the result of a fetch that cannot be sent. It also raises a warning, because API
// clients report only a connection error.
func (d *Dispatcher) refuse(c *call, cause error) result {
	m := &c.timer.Message
	d.Output.Warn("fetch-refused", d.Scope.Plan.Functions[m.Target].Name.String(), string(m.Key), "fetch refused", cause.Error())
	return failure(0, "fetch refused: "+cause.Error())
}
