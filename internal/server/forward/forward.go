// Package forward passes the requests that a standby JobManager receives to the leader.
package forward

import (
	"context"
	"net/http"
	"net/http/httputil"
	"net/url"
)

// hopHeader marks a forwarded request, so that standbys with stale leader records cannot loop.
const hopHeader = "Weir-Forwarded"

// Handler forwards requests with the caller's own credentials, which the leader checks.
type Handler struct {
	// Leader returns the URL of the leader's control port, or nil if it is unknown.
	Leader    func(context.Context) *url.URL
	Transport http.RoundTripper
	// Local serves the routes that describe this process, and requests that cannot be forwarded.
	Local http.Handler
	// Failed responds if the leader does not. The request may have taken effect.
	Failed func(http.ResponseWriter, *http.Request, error)
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var leader *url.URL
	if path := r.URL.Path; path != "/healthz" && path != "/readyz" && path != "/metrics" && r.Header.Get(hopHeader) == "" {
		leader = h.Leader(r.Context())
	}
	if leader == nil {
		h.Local.ServeHTTP(w, r)
		return
	}
	proxy := httputil.ReverseProxy{Transport: h.Transport, ErrorHandler: h.Failed, Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(leader)
		p.SetXForwarded()
		p.Out.Header.Set(hopHeader, "1")
	}}
	proxy.ServeHTTP(w, r)
}
