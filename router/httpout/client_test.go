package httpout_test

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpout"
)

func secret(string) (string, error) { return "s3cret", nil }

func TestResponses(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Equal(r.Header["X-Key"], []string{"s3cret"}) || r.Header.Get("Idempotency-Key") != "i" {
			t.Errorf("request headers: %v", r.Header)
		}
		w.Header().Set("X-Key", "s3cret")
		w.Header().Set("Set-Cookie", "session=s3cret")
		switch r.URL.Path {
		case "/v1/redirect":
			http.Redirect(w, r, "/admin", http.StatusTemporaryRedirect)
		case "/v1/large":
			w.Write(make([]byte, router.MaxServiceBody+1))
		case "/v1/truncated":
			w.Header().Set("Content-Length", "10")
			fmt.Fprint(w, "short")
		case "/v1/ok":
			fmt.Fprint(w, "fine")
		default:
			t.Errorf("unexpected request for %s", r.URL)
		}
	}))
	defer server.Close()
	client := &httpout.Client{Secrets: secret}
	service := &functions.Service{URL: server.URL + "/v1/", Timeout: time.Minute, Headers: map[string]string{"x-key": "${file:key}"}}
	for path, want := range map[string]string{
		"/ok":        `200 "fine" <nil>`,
		"/redirect":  `307 "" <nil>`,
		"/large":     `200 "" the response is larger than 1048576 bytes (not retried)`,
		"/truncated": `200 "" read the response: unexpected EOF`,
		"/../admin":  `0 "" path "/../admin" could leave`,
	} {
		r, err := client.Call(t.Context(), &router.ServiceRequest{Service: service, Method: "POST", Path: path, IdempotencyKey: "i", Header: [][2]string{{"X-KEY", "guest"}}})
		if got := fmt.Sprintf("%d %q %v %v", r.Status, r.Body, err, r.Header); !strings.HasPrefix(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: got %.200s, want %s and no secret", path, got, want)
		}
	}
}

func TestNamespacesShareNoConnection(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	denied := errors.New("denied")
	client := &httpout.Client{Dial: func(_ context.Context, namespace, network, address string) (net.Conn, error) {
		if namespace != "allowed" {
			return nil, denied
		}
		return net.Dial(network, address)
	}}
	r := &router.ServiceRequest{Namespace: "allowed", Service: &functions.Service{URL: server.URL, Timeout: time.Minute}, Method: "GET"}
	if _, err := client.Call(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	r.Namespace = "other"
	if _, err := client.Call(t.Context(), r); !errors.Is(err, denied) {
		t.Errorf("got %v, want the dialer's refusal", err)
	}
}

func TestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &httpout.Client{Dial: func(context.Context, string, string, string) (net.Conn, error) {
			silent, _ := net.Pipe()
			return silent, nil
		}}
		_, err := client.Call(t.Context(), &router.ServiceRequest{Service: &functions.Service{URL: "http://pay.invalid", Timeout: time.Second}, Method: "GET"})
		if fmt.Sprint(err) != "timed out after 1s" {
			t.Errorf("got %v", err)
		}
	})
}

func TestEchoedSecretsAreHidden(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		echo := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ") + "," + r.Header.Get("Api-Version")
		switch r.URL.Path {
		case "/header":
			w.Header().Set("X-Rejected", echo)
		case "/body":
			fmt.Fprint(w, echo)
		case "/gzip":
			w.Header().Set("Content-Encoding", "gzip")
			compressed := gzip.NewWriter(w)
			fmt.Fprint(compressed, echo)
			compressed.Close()
		case "/malformed":
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprintln(conn, echo)
			conn.Close()
		}
	}))
	defer server.Close()
	client := &httpout.Client{Secrets: func(value string) (string, error) {
		return functions.ResolveSecret(value, func(string, string) (string, error) { return "the-api-key", nil })
	}}
	service := &functions.Service{URL: server.URL, Timeout: time.Minute, Headers: map[string]string{"Authorization": "Bearer ${file:key}", "Api-Version": "2026-01-01"}}
	for _, path := range []string{"/header", "/body", "/gzip", "/malformed"} {
		r, err := client.Call(t.Context(), &router.ServiceRequest{Service: service, Method: "GET", Path: path, Header: [][2]string{{"accept-encoding", "gzip"}}})
		if got := fmt.Sprintf("%q %v %v", r.Body, r.Header, err); !strings.Contains(got, "***********,2026-01-01") {
			t.Errorf("%s: got %s, want the secret masked and the literal kept", path, got)
		}
	}
}
