// Package forward passes the requests that a standby JobManager receives to the leader.
package forward

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/shared/certs"
	"github.com/weir-run/weir/router"
)

const (
	// hopHeader marks a forwarded request, so that standbys with stale leader records cannot loop.
	hopHeader = "Weir-Forwarded"
	// leaderCacheTime limits storage reads, and bounds how long requests go to a former leader.
	leaderCacheTime = 500 * time.Millisecond
	connectTimeout  = 3 * time.Second
	maxIdleConns    = 256
	// idleTimeout is shorter than the leader's, so that no request races with a closing connection.
	idleTimeout = time.Minute
)

// Handler forwards requests with the caller's own credentials, which the leader checks.
type Handler struct {
	local     http.Handler
	lookUp    func(context.Context) string
	scheme    string
	transport *http.Transport

	mu      sync.Mutex
	address string
	expires time.Time
}

// New returns a handler that forwards to the address that leader returns. local serves the routes
// that describe this process, and all others while that address is empty. files is nil without TLS.
// Calls of leader do not overlap.
func New(local http.Handler, files *certs.Files, leader func(context.Context) string) *Handler {
	dialer := &net.Dialer{Timeout: connectTimeout}
	h := &Handler{local: local, lookUp: leader, scheme: "http", transport: &http.Transport{
		DialContext: dialer.DialContext, MaxIdleConnsPerHost: maxIdleConns, IdleConnTimeout: idleTimeout, DisableCompression: true,
	}}
	if files != nil {
		h.scheme = "https"
		h.transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, _ := net.SplitHostPort(address) // the dialer reports a malformed address
			return (&tls.Dialer{NetDialer: dialer, Config: files.Replica(host)}).DialContext(ctx, network, address)
		}
	}
	return h
}

// Address returns where to reach a leader that has bound control and advertises rpc. It is empty if
// the leader listens on the loopback interface of what may be another host.
func Address(control, rpc string) string {
	host, port, _ := net.SplitHostPort(control)
	advertised, _, _ := net.SplitHostPort(rpc)
	switch ip := net.ParseIP(host); {
	case ip.IsUnspecified():
		return net.JoinHostPort(advertised, port)
	case ip.IsLoopback() && advertised != "localhost" && !net.ParseIP(advertised).IsLoopback():
		return ""
	}
	return control
}

func (h *Handler) leader(ctx context.Context) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Now().After(h.expires) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectTimeout)
		defer cancel()
		h.address = h.lookUp(ctx)
		h.expires = time.Now().Add(leaderCacheTime)
	}
	return h.address
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	leader := ""
	if path := r.URL.Path; path != "/healthz" && path != "/readyz" && path != "/metrics" && path != "/v1/version" && r.Header.Get(hopHeader) == "" {
		leader = h.leader(r.Context())
	}
	if leader == "" {
		h.local.ServeHTTP(w, r)
		return
	}
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	proxy := httputil.ReverseProxy{
		Transport: h.transport,
		ErrorLog:  slog.NewLogLogger(slog.DiscardHandler, 0), // the client sees a broken response
		Rewrite: func(p *httputil.ProxyRequest) {
			// The path and query must arrive as sent, because keys can contain any byte. The Host
			// header stays because the leader compares it with Origin.
			u := p.Out.URL
			u.Scheme, u.Host, u.Opaque, u.RawQuery = h.scheme, leader, r.URL.RawPath, r.URL.RawQuery
			p.Out.Header = keepForwarded(p.Out.Header, r.Header)
			p.Out.Header.Set(hopHeader, "1")
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { fail(w, leader, connected.Load(), err) },
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go func() {
		defer cancel()
		h.awaitFailover(ctx, leader)
	}()
	proxy.ServeHTTP(w, r.WithContext(httptrace.WithClientTrace(ctx, trace)))
}

// awaitFailover returns when leader is replaced or ctx ends. A leader that is frozen or cut off does
// not close its connections, so its requests and streams would otherwise never end.
func (h *Handler) awaitFailover(ctx context.Context, leader string) {
	for ticks := time.Tick(leaderCacheTime); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			if h.leader(ctx) != leader {
				return
			}
		}
	}
}

// keepForwarded restores a load balancer's headers, which ReverseProxy removes and a function may read.
func keepForwarded(out, in http.Header) http.Header {
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if values := in[name]; values != nil {
			out[name] = values
		}
	}
	return out
}

func fail(w http.ResponseWriter, leader string, connected bool, err error) {
	p := router.Problem{Status: http.StatusServiceUnavailable, Type: "not-leader", Title: resend.StandbyTitle,
		Detail: "it is a standby, and cannot reach the leader at " + leader + ": " + err.Error() + "\nthe request had no effect; retry shortly"}
	if connected {
		p.Type, p.Title = "leader-lost", "lost the connection to the leader"
		p.Detail = "the request may have taken effect; check the job before you repeat a command, or retry an invocation with the same Idempotency-Key"
	}
	p.Docs = "docs/reference/errors.md#" + p.Type
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Retry-After", "1")
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // fails only if the client is gone
}
