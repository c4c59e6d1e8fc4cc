package forward

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func standbyOf(t *testing.T, leader http.Handler) *Handler {
	server := httptest.NewServer(leader)
	t.Cleanup(server.Close)
	return New(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "local") }), nil,
		func(context.Context) string { return server.Listener.Addr().String() })
}

func TestAddress(t *testing.T) {
	for _, c := range [][3]string{
		{"[::]:8088", "jm-0.weir:6123", "jm-0.weir:8088"},
		{"192.0.2.1:8088", "jm-0.weir:6123", "192.0.2.1:8088"},
		{"127.0.0.1:8088", "127.0.0.1:6123", "127.0.0.1:8088"},
		{"127.0.0.1:8088", "jm-0.weir:6123", ""},
	} {
		if got := Address(c[0], c[1]); got != c[2] {
			t.Errorf("Address(%q, %q) = %q, want %q", c[0], c[1], got, c[2])
		}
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
		{standby, "/crash", `"leader-lost"`},
		{standby, "/in/a/b/{%2F?a;b", "/in/a/b/{%2F?a;b Bearer t body"},
		{New(nil, nil, func(context.Context) string { return "127.0.0.1:invalid" }), "/v1/jobs", `"not-leader"`},
		{standbyOf(t, standby), "/v1/jobs", "local"},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, c.path, strings.NewReader("body"))
		r.Header.Set("Authorization", "Bearer t")
		c.handler.ServeHTTP(w, r)
		if got := w.Body.String(); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.path, got, c.want)
		}
	}
}

func TestFailoverEndsARequestToAFrozenLeader(t *testing.T) {
	var leader atomic.Value
	frozen := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		leader.Store("")
		<-r.Context().Done()
	}))
	defer frozen.Close()
	leader.Store(frozen.Listener.Addr().String())
	w := httptest.NewRecorder()
	New(nil, nil, func(context.Context) string { return leader.Load().(string) }).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/jobs", nil))
	if got := w.Body.String(); !strings.Contains(got, `"leader-lost"`) {
		t.Errorf("got %q", got)
	}
}
