package httpio

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/weir-run/weir/router"
)

// originHeaders make a browser change how it treats every URL of the origin.
var originHeaders = []string{"alt-svc", "clear-site-data", "nel", "report-to", "service-worker-allowed", "strict-transport-security"}

// confinedHeaders returns the headers of a function's response, without those that would affect the
// control API, the console or other namespaces, which share its origin.
func confinedHeaders(answer *router.Answer, path, namespace string) [][2]string {
	repeats := answer.Status == http.StatusTemporaryRedirect || answer.Status == http.StatusPermanentRedirect
	unsafe := func(h [2]string) bool {
		return slices.Contains(originHeaders, h[0]) || strings.HasPrefix(h[0], "x-accel-") || // commands for nginx
			repeats && h[0] == "location" && !safeRedirect(path, h[1], namespace)
	}
	if !slices.ContainsFunc(answer.Header, unsafe) {
		return answer.Header
	}
	return slices.DeleteFunc(slices.Clone(answer.Header), unsafe) // held requests share one response
}

// safeRedirect reports whether a client may repeat its POST, with its token, at location. It ignores
// the host because Weir does not know all its own names, and refuses URLs that clients parse
// differently.
func safeRedirect(from, location, namespace string) bool {
	base, err := url.Parse(from)
	if err != nil || strings.ContainsAny(location, `\ `) {
		return false
	}
	to, err := base.Parse(location)
	if err != nil || to.Scheme != "" && to.Host == "" || strings.HasPrefix(location, "///") ||
		strings.Contains(to.Path, "//") || strings.Contains(to.Path, "/./") || strings.Contains(to.Path, "/../") {
		return false
	}
	switch first, rest, _ := strings.Cut(strings.TrimPrefix(to.Path, "/"), "/"); first {
	case "v1":
		return false
	case "in", "hooks":
		return namespace == defaultTenant
	case "n":
		return strings.HasPrefix(rest, namespace+"/")
	}
	return true
}
