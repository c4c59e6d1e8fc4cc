package deploy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/base/httptime"
	"github.com/weir-run/weir/internal/shared/access"
)

const (
	// headerTimeout frees connections of clients that never finish their request line and headers.
	headerTimeout = 5 * time.Second
	// maxHeaderBytes fits two percent-encoded keys of 32 KiB: a listing takes prefix and after.
	maxHeaderBytes = 208 << 10
	// drainTimeout is how long requests that run may go on when the server stops: as long as on the data plane.
	drainTimeout = 10 * time.Second
	// idleGrace is how long a stopping server keeps idle connections open. A busy client may already
	// have sent its next request, and could not tell whether a closed connection had delivered it.
	idleGrace = 250 * time.Millisecond
	// partingTimeout is for the answers of those that could not: they are small.
	partingTimeout = time.Second
)

// Server listens for a handler on one address.
type Server struct {
	listener net.Listener
	http     *http.Server
	conns    atomic.Int64 // open connections
}

// Listen takes the address; Run serves on it. It assumes no authentication, so an address that is not loopback is
// refused unless insecure is set. ErrPortInUse names the port when another process holds it. On loopback only requests
// that name a loopback host are answered, and none that a web page of another origin sent: a browser must not become a
// way in.
func Listen(address string, insecure bool, handler http.Handler, log *slog.Logger) (*Server, error) {
	return ListenConfig{Insecure: insecure}.Listen(address, handler, log)
}

// ListenConfig describes how a listener is protected.
type ListenConfig struct {
	// Insecure allows any address without authentication.
	Insecure bool
	// Authenticated states that the handler requires tokens, so any address and host name is safe.
	Authenticated bool
	TLS           *tls.Config // nil serves plain HTTP
	// AllowedHosts, if set, lists the names that requests may use in addition to localhost and IP
	// addresses, separated by commas. It applies on any address.
	AllowedHosts string
	IdleTimeout  time.Duration // for a connection between requests; the default is 2 minutes
}

// Listen is like the function Listen, with the protection that c describes.
func (c ListenConfig) Listen(address string, handler http.Handler, log *slog.Logger) (*Server, error) {
	loopback, err := IsLoopback(address)
	if err != nil {
		return nil, err
	}
	if !loopback && !c.Insecure && !c.Authenticated {
		return nil, fmt.Errorf("listen on %s: %w", address, ErrNotLoopback)
	}
	listener, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("listen on %s: %w", address, ErrPortInUse)
	}
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	if c.TLS != nil {
		listener = tls.NewListener(listener, c.TLS)
	}
	if loopback && !c.Authenticated || c.AllowedHosts != "" {
		handler = loopbackOnly(handler, c.AllowedHosts)
	}
	return &Server{
		listener: listener,
		http: &http.Server{
			Handler:           sameOrigin(handler),
			ReadHeaderTimeout: headerTimeout,
			IdleTimeout:       cmp.Or(c.IdleTimeout, httptime.DefaultIdle),
			MaxHeaderBytes:    maxHeaderBytes,
			ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		},
	}, nil
}

var (
	// ErrNotLoopback reports an address that others can reach.
	ErrNotLoopback = errors.New("the address is not loopback, and there is no authentication")
	// ErrPortInUse reports an address that another process holds.
	ErrPortInUse = errors.New("the port is in use")
)

// Addr is the address that Run serves on; with port 0 the one that was chosen.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// Run serves until ctx is done, and lets running requests end. Those that take longer than drainTimeout find their context done, and can
// still say so; who does not is cut off.
func (s *Server) Run(ctx context.Context) error {
	base, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()
	s.http.BaseContext = func(net.Listener) context.Context { return base }
	group, ctx := errgroup.WithContext(ctx)
	s.http.Handler = closingAfter(ctx, s.http.Handler)
	s.http.ConnState = s.countConns
	group.Go(func() error {
		if err := s.http.Serve(s.listener); ctx.Err() == nil {
			return fmt.Errorf("serve %s: %w", s.Addr(), err)
		}
		return nil
	})
	group.Go(func() error {
		<-ctx.Done()
		defer time.AfterFunc(drainTimeout, cut).Stop()
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout+partingTimeout)
		defer cancel()
		if s.conns.Load() > 0 {
			_ = s.listener.Close() // fails only if it is closed
			time.Sleep(idleGrace)
		}
		if err := s.http.Shutdown(drain); err != nil {
			return s.http.Close()
		}
		return nil
	})
	return group.Wait()
}

func (s *Server) countConns(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.conns.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.conns.Add(-1)
	}
}

// closingAfter asks clients not to reuse their connections once ctx is done.
func closingAfter(ctx context.Context, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if ctx.Err() != nil {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// Close gives the address back when Run is never called.
func (s *Server) Close() error { return s.listener.Close() }

// OnShutdown has f called when Run begins to drain; an API's EndStreams belongs here. Call it before Run.
func (s *Server) OnShutdown(f func()) { s.http.RegisterOnShutdown(f) }

// IsLoopback says whether an address of the form host:port can be reached from this machine alone.
func IsLoopback(address string) (bool, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false, fmt.Errorf("listen address %q: want host:port", address)
	}
	return loopbackHost(host), nil
}

func loopbackHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// loopbackOnly refuses requests for other hosts: a name that an attacker's DNS points at 127.0.0.1 is how a web page
// would get past the browser's origin check.
func loopbackOnly(next http.Handler, allowed string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, _, err := net.SplitHostPort(r.Host)
		if err != nil {
			host = r.Host
		}
		if !loopbackHost(host) && !access.HostAllowed(allowed, r.Host) {
			newProblem(http.StatusForbidden, "foreign-host", "request for another host",
				fmt.Sprintf("this listener does not serve host %.256q; use localhost or 127.0.0.1, or add it to --allowed-hosts", r.Host)).write(w)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// sameOrigin refuses requests that a web page of another origin sent. A link to the API still
// works, because browsers follow links without an Origin header.
func sameOrigin(next http.Handler) http.Handler {
	protection := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		checked := *r
		if r.Header.Get("Origin") != "" {
			checked.Method = http.MethodPost // Check accepts every GET, HEAD and OPTIONS
		}
		if protection.Check(&checked) != nil && !fromEventSender(r) && !corsByJob(r) {
			newProblem(http.StatusForbidden, "foreign-origin", "request from another site",
				"cross-origin browser requests are not allowed; send the request without an Origin header").write(w)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// corsByJob reports whether a request has an Origin that Config.Invoke checks against a job's settings.
func corsByJob(r *http.Request) bool {
	return r.Header.Get("Origin") != "" && (strings.HasPrefix(r.URL.Path, "/in/") || strings.HasPrefix(r.URL.Path, "/n/"))
}
