package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

func hexMAC(secret, text string) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return fmt.Sprintf("%x", mac.Sum(nil))
}

func TestSignatureSchemes(t *testing.T) {
	for name, sign := range map[string]func(id, body string, age time.Duration) []string{
		"svix": func(id, body string, age time.Duration) []string {
			h := signed("new", id, body, age)
			return []string{"svix-id", h[1], "svix-timestamp", h[3], "svix-signature", h[5], "webhook-id", age.String()}
		},
		"github": func(id, body string, _ time.Duration) []string {
			return []string{"x-github-delivery", id, "x-hub-signature-256", "sha256=" + hexMAC("whsec_bmV3", body)}
		},
		"stripe": func(_, body string, age time.Duration) []string {
			at := fmt.Sprint(time.Now().Add(-age).Unix())
			return []string{"stripe-signature", "t=" + at + ",v1=00,v1=" + hexMAC("whsec_bmV3", at+"."+body) + ",v0=x"}
		},
	} {
		spec := functions.Webhook{Signature: name, Decoding: functions.Decoding{Key: `"k"`}}
		deliver := func(id, tampering string, age time.Duration) string {
			body := `{"id":"` + id + `"}`
			return strings.Replace(receive(t, spec, body+tampering, sign(id, body, age)...), body, "", 1)
		}
		first := deliver("1", "", time.Minute)
		if !strings.HasPrefix(first, "k  "+router.WebhookPrefix) || first != deliver("1", "", 0) || first == deliver("2", "", 0) {
			t.Errorf("%s: %q is refused, differs from its retry, or equals another event", name, first)
		}
		refused := []string{deliver("1", " ", 0), receive(t, spec, "{}")}
		if name != "github" {
			refused = append(refused, deliver("1", "", time.Hour), deliver("1", "", -time.Hour))
		}
		for i, got := range refused {
			if !strings.HasPrefix(got, "401") {
				t.Errorf("%s, bad request %d: %s", name, i, got)
			}
		}
	}
}

func TestGitHubSecretMayHaveSpaces(t *testing.T) {
	if got, err := schemeNamed("github").secrets("two words\r\n\nother\n"); strings.Join(got, "|") != "two words|other" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestHandshakes(t *testing.T) {
	endpoint, err := New(&functions.Webhook{}, nil, func(string) (string, error) { return "whsec_bmV3 whsec_b2xk", nil })
	if err != nil {
		t.Fatal(err)
	}
	ask := func(name, value string) map[string]string {
		response, problem := endpoint.Receive(&router.Call{ReadOnly: true, Header: functions.AppendHeader(nil, []byte(name), []byte(value))})
		if problem != nil || !response.ReadOnly {
			t.Fatalf("%s: %+v, %v", name, response, problem)
		}
		header := map[string]string{}
		for name, value := range functions.HTTPHeaders(response.Header) {
			header[string(name)] = string(value)
		}
		return header
	}
	sender, _ := standard.NewWebhookRaw([]byte("new"))
	if err := sender.VerifyEndpointVerificationResponse("abc", ask("webhook-challenge", "abc")["webhook-challenge-response"]); err != nil {
		t.Error(err)
	}
	if got := ask("webhook-request-origin", "events.example"); got["webhook-allowed-origin"] != "events.example" {
		t.Errorf("got %v", got)
	}
}
