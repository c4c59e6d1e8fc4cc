// Package playground provides the HTTP ingress and egress of StateFun's playground, for weir dev.
package playground

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"

	"github.com/weir-run/weir/internal/shared/statefun"
)

// Ingress passes PUT or POST /{namespace}/{name}/{id} to the data plane at address, which also
// checks the Host and Origin headers.
func Ingress(address, tenant string) http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			u, prefix := r.Out.URL, "/n/"+tenant+"/in"
			u.Scheme, u.Host, u.Path, u.RawPath = "http", address, prefix+u.Path, prefix+r.In.URL.EscapedPath()
			if r.Out.Method == http.MethodPut {
				r.Out.Method = http.MethodPost
			}
			if statefun.TypeOf(r.In.Header.Get("Content-Type")) == "" {
				r.Out.Header.Set("Content-Type", "application/vnd.io.statefun.types/string")
			}
		},
		ModifyResponse: func(r *http.Response) error {
			if r.StatusCode == http.StatusNoContent {
				r.StatusCode = http.StatusOK
			}
			return nil
		},
	}
}

// Egress turns topics into queues: GET /{topic} returns the next unread record, or an empty body.
type Egress struct {
	// Read returns the first record at or after offset, and the offset after it. At the end of the
	// topic, it returns nil and offset.
	Read func(ctx context.Context, topic string, offset int64) (value []byte, next int64, err error)

	mu      sync.Mutex // guards offsets, and is held during Read
	offsets map[string]int64
}

// Handler serves the given topics. All handlers of e share its read positions.
func (e *Egress) Handler(topics []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		topic := strings.TrimPrefix(r.URL.Path, "/")
		switch host, _, _ := net.SplitHostPort(r.Host); {
		case host != "localhost" && net.ParseIP(host) == nil: // DNS rebinding
			http.Error(w, "use localhost or an IP address as the host", http.StatusForbidden)
		case r.Method != http.MethodGet || !slices.Contains(topics, topic):
			http.Error(w, fmt.Sprintf("use GET /TOPIC with one of %q", topics), http.StatusNotFound)
		default:
			value, err := e.next(r.Context(), topic)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			_, _ = w.Write(value) // the record stays in its topic
		}
	})
}

func (e *Egress) next(ctx context.Context, topic string) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	value, next, err := e.Read(ctx, topic, e.offsets[topic])
	if err != nil {
		return nil, err
	}
	if e.offsets == nil {
		e.offsets = map[string]int64{}
	}
	e.offsets[topic] = next
	return value, nil
}
