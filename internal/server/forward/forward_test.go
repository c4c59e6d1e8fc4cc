package forward

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func standbyOf(t *testing.T, leader http.Handler) *Handler {
	server := httptest.NewServer(leader)
	t.Cleanup(server.Close)
	return &Handler{
		Leader:    func(context.Context) *url.URL { return &url.URL{Scheme: "http", Host: server.Listener.Addr().String()} },
		Transport: server.Client().Transport,
		Local:     http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "local") }),
		Failed:    func(w http.ResponseWriter, _ *http.Request, _ error) { fmt.Fprint(w, "failed") },
	}
}

func TestForwarding(t *testing.T) {
	standby := standbyOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/crash" {
			panic(http.ErrAbortHandler)
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s", r.RequestURI, r.Header.Get("Authorization"), body)
	}))
	for _, c := range []struct {
		handler    *Handler
		path, want string
	}{
		{standby, "/in/a/b/x%2F..?n=1", "/in/a/b/x%2F..?n=1 Bearer t body"},
		{standby, "/readyz", "local"},
		{standby, "/crash", "failed"},
		{standbyOf(t, standby), "/v1/jobs", "local"},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, c.path, strings.NewReader("body"))
		r.Header.Set("Authorization", "Bearer t")
		c.handler.ServeHTTP(w, r)
		if got := w.Body.String(); got != c.want {
			t.Errorf("%s: got %q, want %q", c.path, got, c.want)
		}
	}
}
