package httpio_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
)

func TestHandlerQueryAndHeaders(t *testing.T) {
	describe := func(_ context.Context, call *router.Call) (router.Answer, error) {
		body := fmt.Appendf(nil, "%s %s %s %t", call.Key, call.Handler, call.Query, call.ReadOnly)
		for name, value := range functions.HTTPHeaders(call.Header) {
			body = fmt.Appendf(body, " %s=%s", name, value)
		}
		return router.Answer{Status: 503, Body: body, Header: [][2]string{
			{"content-type", "text/html"}, {"set-cookie", "a=1"}, {"set-cookie", "b=2"}, {"retry-after", "9"}, {"content-security-policy", "img-src *"},
		}}, nil
	}
	fronts(t, httpio.Config{}, describe, func(t *testing.T, url string) {
		got := send(t, "GET", url+"/in/a/b/k%2F/get?q=%20", "", http.Header{"X-User": {"1", "2"}, "Authorization": {"Bearer secret"}})
		if got.status != 503 || !strings.HasPrefix(got.body, "k/ get q=%20 true") || !strings.Contains(got.body, "x-user=1 x-user=2") || strings.Contains(got.body, "secret") {
			t.Errorf("got %d %s", got.status, got.body)
		}
		const cookie = `a="x y"; prefs={"dark":true}; path=c:\d`
		if got := send(t, "GET", url+"/in/a/b/k/get", "", http.Header{"Cookie": {cookie, "b=2"}}); !strings.Contains(got.body, "cookie="+cookie+" cookie=b=2") {
			t.Errorf("the cookies changed: %s", got.body)
		}
		for name, want := range (http.Header{
			"Content-Type": {"text/html"}, "Set-Cookie": {"a=1", "b=2"}, "Retry-After": {"9"}, "Content-Security-Policy": {"img-src *", "sandbox"},
		}) {
			if !slices.Equal(got.header[name], want) {
				t.Errorf("%s is %q, want %q", name, got.header[name], want)
			}
		}
	})
}

// respondWith returns the headers that a client gets if a function of namespace ads sets one.
func respondWith(t *testing.T, status int, name, value string) http.Header {
	handler, err := httpio.NewHandler(httpio.Config{}, func(context.Context, *router.Call) (router.Answer, error) {
		return router.Answer{Status: status, Header: [][2]string{{name, value}}}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	if handler.ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/n/ads/in/a/b/k", nil)); w.Code != status {
		t.Fatalf("got %d %s", w.Code, w.Body)
	}
	return w.Header()
}

func TestRevalidationKeepsTheSandbox(t *testing.T) {
	if got := respondWith(t, 304, "content-security-policy", "img-src *")["Content-Security-Policy"]; !slices.Contains(got, "sandbox") {
		t.Errorf("a browser would replace the cached page's policy with %q", got)
	}
}

func TestFunctionsCannotConfigureTheOrigin(t *testing.T) {
	for _, name := range []string{"alt-svc", "clear-site-data", "nel", "report-to", "service-worker-allowed", "strict-transport-security", "x-accel-redirect"} {
		if respondWith(t, 200, name, "x").Get(name) != "" {
			t.Errorf("%s was sent", name)
		}
	}
}

func TestRedirectsCannotBorrowTheCallersToken(t *testing.T) {
	for location, want := range map[string]bool{
		"other": true, "/n/ads/in/a/c/k?q=/v1/": true, "https://shop.test/pay": true,
		"/v1/jobs/cart:cancel": false, "http://localhost/%761/tokens": false, "../../../../../v1/tokens": false,
		"/x/%2e%2e/v1/tokens": false, `\v1\tokens`: false, "///localhost/v1/tokens": false, "http:../v1": false, " /v1/tokens": false,
		"/n/shop/in/a/b/k": false, "/in/a/b/k": false, "/hooks/cart/paid": false,
	} {
		for _, status := range []int{307, 308} {
			if sent := respondWith(t, status, "location", location).Get("Location") != ""; sent != want {
				t.Errorf("%d to %q: sent = %t", status, location, sent)
			}
		}
	}
	if respondWith(t, 201, "location", "/v1/orders/1").Get("Location") == "" {
		t.Error("a location that repeats no request was removed")
	}
}
