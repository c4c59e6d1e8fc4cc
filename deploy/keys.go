package deploy

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
)

// keyRoute is the only route with a key in its path.
const keyRoute = "/v1/jobs/{job}/state/{namespace}/{function}/{key}"

// keyGuard precedes a key while a request is routed. Without it, http.ServeMux takes the key "/"
// for a trailing slash, and redirects "." to the route that acts on all keys of the function.
const keyGuard = "k"

// guardKey returns a request for keyRoute with keyGuard before its key, and any other unchanged.
func guardKey(r *http.Request) *http.Request {
	// EscapedPath alone turns %2F into a slash if the client left another character unescaped.
	parts := strings.Split(cmp.Or(r.URL.RawPath, r.URL.EscapedPath()), "/")
	for i := range parts {
		parts[i], _ = url.PathUnescape(parts[i]) // net/http has validated the path
	}
	last := strings.Count(keyRoute, "/")
	if len(parts) > 2 && parts[2] == "namespaces" { // see scopePrefix
		last += 2
	}
	if len(parts) != last+1 || parts[last-3] != "state" || parts[last] == "" {
		return r
	}
	parts[last] = keyGuard + parts[last]
	r = r.Clone(r.Context())
	r.URL.Path = strings.Join(parts, "/")
	for i := range parts {
		parts[i] = strings.ReplaceAll(url.PathEscape(parts[i]), ".", "%2E")
	}
	r.URL.RawPath = strings.Join(parts, "/")
	return r
}

// unguardKey restores the key for a handler of keyRoute.
func unguardKey(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.SetPathValue("key", strings.TrimPrefix(r.PathValue("key"), keyGuard))
		if r.PathValue("key") == "-" && r.URL.Query().Has("key") { // see KeyPath
			r.SetPathValue("key", r.URL.Query().Get("key"))
		}
		next(w, r)
	}
}
