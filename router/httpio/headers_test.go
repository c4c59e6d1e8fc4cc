package httpio_test

import (
	"context"
	"fmt"
	"net/http"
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
		for name, want := range (http.Header{
			"Content-Type": {"text/html"}, "Set-Cookie": {"a=1", "b=2"}, "Retry-After": {"9"}, "Content-Security-Policy": {"img-src *", "sandbox"},
		}) {
			if !slices.Equal(got.header[name], want) {
				t.Errorf("%s is %q, want %q", name, got.header[name], want)
			}
		}
	})
}
