package console_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/weir-run/weir/deploy/console"
)

func get(path, header, value string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(http.MethodGet, console.Path+path, nil), httptest.NewRecorder()
	r.Header.Set(header, value)
	console.Handler().ServeHTTP(w, r)
	return w
}

func TestEveryAssetIsServedWithinTheSizeLimit(t *testing.T) {
	const limit = 300_000
	files, err := os.ReadDir("assets")
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	for _, f := range files {
		want, err := os.ReadFile("assets/" + f.Name())
		if err != nil {
			t.Fatal(err)
		}
		if got := get(f.Name(), "Accept-Encoding", "gzip;q=0").Body.Bytes(); !bytes.Equal(got, want) {
			t.Errorf("%s: the uncompressed response differs from the file", f.Name())
		}
		w := get(f.Name(), "Accept-Encoding", "br, gzip")
		total += w.Body.Len()
		r, err := gzip.NewReader(w.Body)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: the compressed response differs from the file (error %v)", f.Name(), err)
		}
	}
	t.Logf("%d bytes gzipped", total)
	if total > limit {
		t.Errorf("the limit is %d bytes", limit)
	}
}

func TestDeepLinksGetTheApplication(t *testing.T) {
	for _, path := range []string{"", "cluster", "jobs/app.js", "jobs/shop/keys?key=%FF"} {
		w := get(path, "Accept", "text/html")
		if w.Code != http.StatusOK || !strings.HasPrefix(w.Body.String(), "<!doctype html>") {
			t.Errorf("%q: status %d, body %.40q", path, w.Code, w.Body)
		}
		if csp := w.Header().Get("Content-Security-Policy"); !strings.Contains(csp, "default-src 'none'") || strings.Contains(csp, "unsafe") {
			t.Errorf("%q: Content-Security-Policy is %q", path, csp)
		}
	}
}

func TestOnlyAMatchingETagSkipsTheBody(t *testing.T) {
	etag := get("app.css", "Accept", "*/*").Header().Get("ETag")
	for name, want := range map[string]int{"app.css": http.StatusNotModified, "icon.svg": http.StatusOK} {
		if got := get(name, "If-None-Match", etag).Code; got != want {
			t.Errorf("%s: status %d, want %d", name, got, want)
		}
	}
}
