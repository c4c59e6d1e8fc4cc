package deploy

import (
	"net/http"
	"regexp"
	"strings"
)

var webhookPath = regexp.MustCompile(`^(/n/[^/]+)?/hooks/[^/]+/[^/]+$`)

// fromEventSender reports whether Origin is the DNS name that a CloudEvents sender attaches to a
// webhook request. A browser's Origin has a scheme, or is "null".
func fromEventSender(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	return r.Header.Get("Sec-Fetch-Site") == "" && origin != "null" && !strings.ContainsAny(origin, ":/") && webhookPath.MatchString(r.URL.Path)
}
