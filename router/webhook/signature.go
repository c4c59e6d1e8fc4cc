package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/weir-run/weir/functions"
)

// tolerance is the default of both Standard Webhooks and Stripe.
const tolerance = 5 * time.Minute

var errNoMatch = errors.New("no signature matches; check the secret, and that no proxy changes the body")

// scheme is a sender's way to sign events.
type scheme struct {
	// verify returns the ID of the event, which is the same when the sender retries.
	verify   func(secret string, header http.Header, body []byte) (id string, err error)
	visible  []string // headers that expressions and the function see
	standard bool
}

func schemeNamed(name string) scheme {
	switch name {
	case functions.SignatureGitHub:
		return scheme{verify: verifyGitHub, visible: []string{"x-github-event", "x-github-delivery"}}
	case functions.SignatureStripe:
		return scheme{verify: verifyStripe}
	}
	return scheme{verify: verifyStandard, standard: true,
		visible: []string{standard.HeaderWebhookID, standard.HeaderWebhookTimestamp, "svix-id", "svix-timestamp"}}
}

// secrets splits the text of a reference. A GitHub secret may contain spaces.
func (s scheme) secrets(text string) (all []string, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); s.standard {
			all = append(all, strings.Fields(line)...)
		} else if line != "" {
			all = append(all, line)
		}
	}
	for _, secret := range all {
		if _, err := standard.NewWebhook(secret); err != nil && s.standard {
			return nil, errors.New("must be whsec_ followed by base64; for GitHub or Stripe, set signature")
		}
	}
	if len(all) == 0 {
		return nil, errors.New("is empty")
	}
	return all, nil
}

func verifyStandard(secret string, header http.Header, body []byte) (string, error) {
	verifier, err := standard.NewWebhook(secret)
	if err != nil {
		return "", err
	}
	prefix, signed := "webhook-", http.Header{}
	if header.Get(standard.HeaderWebhookSignature) == "" {
		prefix = "svix-"
	}
	for _, name := range []string{"id", "timestamp", "signature"} {
		signed.Set("webhook-"+name, header.Get(prefix+name))
	}
	switch err := verifier.Verify(body, signed); {
	case err == nil:
		return signed.Get(standard.HeaderWebhookID), nil
	case errors.Is(err, standard.ErrNoMatchingSignature):
		return "", errNoMatch
	case errors.Is(err, standard.ErrMessageTooOld), errors.Is(err, standard.ErrMessageTooNew):
		return "", errors.New(prefix + "timestamp differs from the server's clock by more than 5 minutes")
	}
	return "", errors.New("send the headers webhook-id, webhook-timestamp (Unix seconds) and webhook-signature; for GitHub or Stripe, set signature in module.yaml")
}

func verifyGitHub(secret string, header http.Header, body []byte) (string, error) {
	signature, ok := strings.CutPrefix(header.Get("X-Hub-Signature-256"), "sha256=")
	if !ok {
		return "", errors.New("send the header X-Hub-Signature-256; GitHub does so if the webhook has a secret")
	}
	if !anyMatches([]string{signature}, secret, "", body) {
		return "", errNoMatch
	}
	if id := header.Get("X-GitHub-Delivery"); id != "" {
		return id, nil
	}
	return strings.ToLower(signature), nil
}

func verifyStripe(secret string, header http.Header, body []byte) (string, error) {
	var timestamp string
	var signatures []string
	for pair := range strings.SplitSeq(header.Get("Stripe-Signature"), ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(pair), "="); name {
		case "t":
			timestamp = value
		case "v1":
			signatures = append(signatures, value)
		}
	}
	switch seconds, err := strconv.ParseInt(timestamp, 10, 64); {
	case err != nil:
		return "", errors.New("send the header Stripe-Signature: t=SECONDS,v1=SIGNATURE")
	case time.Since(time.Unix(seconds, 0)).Abs() > tolerance:
		return "", errors.New("the time in Stripe-Signature differs from the server's clock by more than 5 minutes")
	case !anyMatches(signatures, secret, timestamp+".", body):
		return "", errNoMatch
	}
	var event struct{ ID string }
	if json.Unmarshal(body, &event) != nil || event.ID == "" {
		return timestamp + "." + string(body), nil
	}
	return event.ID, nil
}

// anyMatches reports whether a signature is the hexadecimal HMAC-SHA256 of prefix and body.
func anyMatches(signatures []string, secret, prefix string, body []byte) bool {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(prefix))
	mac.Write(body)
	want := mac.Sum(nil)
	return slices.ContainsFunc(signatures, func(signature string) bool {
		got, err := hex.DecodeString(signature)
		return err == nil && hmac.Equal(got, want)
	})
}
