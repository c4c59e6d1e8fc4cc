package deploy_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/statestore"
)

// listenWithKeys serves a job with these keys on a real listener. The returned function sends a
// request with exactly the given path and does not follow redirects.
func listenWithKeys(t *testing.T, keys ...string) func(method, path string, header http.Header) (int, string) {
	t.Helper()
	controller := &deploytest.Controller{States: map[string][]jobmanager.StateValue{}}
	for _, key := range keys {
		controller.States["example/counter/"+key] = []jobmanager.StateValue{{Name: url.PathEscape(key)}}
	}
	api := serve(t, controller)
	call(t, api, "PUT", "/v1/jobs/ads", "", jobDocument(t, "ads", upload(t, api, "one")))
	server, err := deploy.Listen("127.0.0.1:0", false, api.Config.Handler, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- server.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return func(method, path string, header http.Header) (int, string) {
		t.Helper()
		response, err := http.DefaultTransport.RoundTrip(&http.Request{
			Method: method, Host: "localhost", Header: header,
			URL: &url.URL{Scheme: "http", Host: server.Addr(), Opaque: path},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		return response.StatusCode, read(t, response)
	}
}

func TestEveryKeyWorksOnEveryStateRoute(t *testing.T) {
	keys := []string{"..", "//", "a/", "/a", "../..", "%2F", "a:stop", "é/|", strings.Repeat("\xff", statestore.MaxKeyBytes)}
	for b := range 256 {
		keys = append(keys, string([]byte{byte(b)}))
	}
	spellings := map[string]string{"%2E": ".", "%2e%2E": "..", "%2f": "/", "é%2F|": "é/|"}
	for _, key := range keys {
		spellings[url.PathEscape(key)] = key
	}
	send, text := listenWithKeys(t, keys...), http.Header{"Content-Type": {"text/plain"}}
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		for spelling, key := range spellings {
			status, body := send(method, counterState+"/"+spelling, text)
			var view jobmanager.StateView
			if json.Unmarshal([]byte(body), &view) != nil || len(view.States) != 1 || view.States[0].Name != url.PathEscape(key) {
				t.Errorf("%s %.20s: %d %.100s", method, spelling, status, body)
			}
		}
		for _, path := range []string{"/", "/a/b"} {
			if status, body := send(method, counterState+path, text); status != http.StatusNotFound {
				t.Errorf("%s %s: %d %s", method, path, status, body)
			}
		}
	}
	for _, key := range keys {
		status, body := send("GET", counterState+"?prefix="+url.QueryEscape(key), text)
		var page jobmanager.KeyPage
		if json.Unmarshal([]byte(body), &page) != nil || len(page.Keys) == 0 || len(page.Keys) > 3 {
			t.Errorf("prefix %.20q: %d %.100s", key, status, body)
		}
	}
}

func TestAForeignOriginIsRefusedForEveryMethod(t *testing.T) {
	send := listenWithKeys(t)
	for _, method := range []string{"GET", "HEAD", "OPTIONS", "DELETE"} {
		for _, origin := range []string{"http://other.example", "http://localhost:1", "null"} {
			if status, _ := send(method, "/v1/jobs/ads", http.Header{"Origin": {origin}}); status != http.StatusForbidden {
				t.Errorf("%s from %s: status %d", method, origin, status)
			}
		}
	}
	for name, header := range map[string]http.Header{
		"same origin":     {"Origin": {"http://localhost"}},
		"through a proxy": {"Origin": {"https://weir.example"}, "Sec-Fetch-Site": {"same-origin"}},
		"a followed link": {"Sec-Fetch-Site": {"cross-site"}},
	} {
		if status, body := send("GET", "/v1/jobs", header); status != http.StatusOK {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}
}

func TestStateRoutesInANamespace(t *testing.T) {
	send := listenWithKeys(t, ".", "/")
	path := strings.Replace(counterState, "/v1", "/v1/namespaces/default", 1)
	for suffix, want := range map[string]string{"/.": `"name":"."`, "/%2F": `"name":"%2F"`, "?limit=1": `"next":"` + path + "?"} {
		if status, body := send("GET", path+suffix, http.Header{}); !strings.Contains(body, want) {
			t.Errorf("%s: %d %s; want %s", suffix, status, body, want)
		}
	}
}
