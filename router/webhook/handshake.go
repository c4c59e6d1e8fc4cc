package webhook

import (
	"net/http"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// handshake responds to a sender that asks for consent before it delivers events: with a Standard
// Webhooks challenge, or with the validation request of CloudEvents. Neither needs a signature.
func (e *Endpoint) handshake(header http.Header) (*router.Call, *router.Problem) {
	response := &router.Call{ReadOnly: true}
	set := func(name, value string) {
		response.Header = functions.AppendHeader(response.Header, []byte(name), []byte(value))
	}
	challenge, origin := header.Get(standard.HeaderWebhookChallenge), header.Get("WebHook-Request-Origin")
	switch {
	case challenge != "" && !e.spec.Unsigned && e.scheme.standard:
		signer, _ := standard.NewWebhook(e.secrets[0]) // New has checked it
		set(standard.HeaderWebhookChallengeResponse, signer.EndpointVerificationResponse(challenge))
	case challenge != "":
		return nil, badSignature("this webhook has no Standard Webhooks secret with which to answer webhook-challenge")
	case origin == "" || functions.CheckHeader("webhook-allowed-origin", origin) != nil:
		return nil, &router.Problem{Type: "method-not-allowed", Title: "method not allowed", Status: http.StatusMethodNotAllowed,
			Detail: "use POST to deliver an event, or OPTIONS with WebHook-Request-Origin to validate the webhook"}
	default:
		set("allow", http.MethodPost)
		set("webhook-allowed-origin", origin)
		set("webhook-allowed-rate", "*")
	}
	return response, nil
}
