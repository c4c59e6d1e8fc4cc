package httpio_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/httpio"
)

func TestEveryKeyReachesItsFunction(t *testing.T) {
	keys := map[string]string{"%2E%2e": "..", "é%2F|": "é/|"}
	for _, key := range []string{"..", "//", "../..", "%2F", "http://a/b", strings.Repeat("\xff", 4096)} {
		keys[url.PathEscape(key)] = key
	}
	for b := range 256 {
		key := string([]byte{byte(b)})
		keys[url.PathEscape(key)] = key
	}
	replyWithKey := func(_ context.Context, call *router.Call) (router.Answer, error) {
		return router.Answer{Status: http.StatusOK, Body: bytes.Clone(call.Key)}, nil
	}
	fronts(t, httpio.Config{}, replyWithKey, func(t *testing.T, address string) {
		for spelling, key := range keys {
			for _, route := range []string{"/in/a/b/", "/n/team/in/a/b/"} {
				target := &url.URL{Scheme: "http", Host: strings.TrimPrefix(address, "http://"), Opaque: route + spelling}
				response, err := http.DefaultTransport.RoundTrip(&http.Request{Method: "POST", URL: target, Header: http.Header{}})
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(response.Body)
				response.Body.Close()
				if err != nil || string(got) != key {
					t.Errorf("%.40s: got %.100q, error %v", target.Opaque, got, err)
				}
			}
		}
	})
}
