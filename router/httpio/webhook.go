package httpio

import (
	"net/http"
	"strings"

	"github.com/weir-run/weir/functions"
)

// handshake reports whether a request to a webhook asks for consent instead of delivering an event.
func (r *request) handshake() bool {
	for name, value := range functions.HTTPHeaders(r.header) {
		if len(value) > 0 && (r.method == http.MethodOptions && string(name) == "webhook-request-origin" ||
			r.method == http.MethodPost && string(name) == "webhook-challenge") {
			return true
		}
	}
	return false
}

// fromEventSender reports whether Origin is the DNS name that a CloudEvents sender attaches to a
// webhook request. A browser's Origin has a scheme, or is "null".
func (r *request) fromEventSender() bool {
	call, _ := parsePath(r.path)
	_, _, webhook := call.Webhook()
	return webhook && r.site == "" && r.origin != "null" && !strings.ContainsAny(r.origin, ":/")
}
