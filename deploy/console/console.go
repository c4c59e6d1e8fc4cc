// Package console serves the web console: static files that use the control API from a browser.
//
// The source is in web. "make console" builds it into assets, which is committed so that building
// Weir needs no Node.js.
package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Path is the URL path at which the console must be served.
const Path = "/ui/"

// contentSecurityPolicy allows only the console's own files and API. Requiring Trusted Types without
// a policy makes the browser refuse every attempt to parse a string as HTML.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

//go:embed assets
var assets embed.FS

// Handler returns a handler for all paths under Path. A path that names no file gets the
// application, which routes it in the browser.
func Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle(Path, file("index.html", "text/html"))
	for name, contentType := range map[string]string{
		"app.js":       "text/javascript",
		"app.css":      "text/css",
		"icon.svg":     "image/svg+xml",
		"licenses.txt": "text/plain",
	} {
		mux.Handle(Path+name, file(name, contentType))
	}
	return mux
}

// asset is an embedded file in both encodings.
type asset struct {
	plain, gzipped []byte
	etag           string
}

func load(name string) (asset, error) {
	plain, err := assets.ReadFile("assets/" + name)
	if err != nil {
		return asset{}, err
	}
	var gzipped bytes.Buffer
	w := gzip.NewWriter(&gzipped)
	_, _ = w.Write(plain) // Close returns the same error
	err = w.Close()
	return asset{plain, gzipped.Bytes(), fmt.Sprintf(`W/"%x"`, sha256.Sum256(plain))}, err
}

// file serves one asset. It is compressed on the first request, to keep start-up fast.
func file(name, contentType string) http.HandlerFunc {
	loadOnce := sync.OnceValues(func() (asset, error) { return load(name) })
	return func(w http.ResponseWriter, r *http.Request) {
		a, err := loadOnce()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		h := w.Header()
		h.Set("Content-Type", contentType+"; charset=utf-8")
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache") // revalidate, so that an upgrade takes effect on reload
		h.Set("Vary", "Accept-Encoding")
		h.Set("ETag", a.etag)
		body := a.plain
		if acceptsGzip(r) {
			h.Set("Content-Encoding", "gzip")
			body = a.gzipped
		}
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(body))
	}
}

// acceptsGzip reports whether the request lists gzip without a weight, as browsers do.
func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if strings.TrimSpace(coding) == "gzip" {
			return true
		}
	}
	return false
}
