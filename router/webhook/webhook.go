// Package webhook verifies a request to a webhook and converts it to a call of a function.
//
// Signatures follow the Standard Webhooks specification. The event's ID becomes the idempotency key
// of the call, so duplicates are detected in the job's checkpointed state.
package webhook

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
)

// Endpoint is one webhook of a job.
type Endpoint struct {
	spec      *functions.Webhook
	headers   []string // further request headers that the function may see
	verifiers []*standard.Webhook
}

// New resolves the secrets of a webhook. requestHeaders is the job's http.requestHeaders.
func New(spec *functions.Webhook, requestHeaders []string, secrets func(reference string) (string, error)) (*Endpoint, error) {
	e := &Endpoint{spec: spec, headers: requestHeaders}
	if spec.Unsigned {
		return e, nil
	}
	text, err := secrets(spec.Secret)
	if err != nil {
		return nil, fmt.Errorf("secret: %w", err)
	}
	for secret := range strings.FieldsSeq(text) {
		verifier, err := standard.NewWebhook(secret)
		if err != nil {
			return nil, fmt.Errorf("secret %s must be whsec_ followed by base64", spec.Secret)
		}
		e.verifiers = append(e.verifiers, verifier)
	}
	if len(e.verifiers) == 0 {
		return nil, fmt.Errorf("secret %s is empty", spec.Secret)
	}
	return e, nil
}

// Receive returns the call that delivers the event in request, or nil if the filter drops it.
func (e *Endpoint) Receive(request *router.Call) (*router.Call, *router.Problem) {
	if err := e.verify(request); err != nil {
		return nil, &router.Problem{Type: "bad-signature", Title: "the webhook signature is not valid", Status: http.StatusUnauthorized,
			Detail: err.Error(), Docs: "docs/errors.md#bad-signature"}
	}
	event, err := e.decode(request)
	if err != nil {
		return nil, &router.Problem{Type: "bad-event", Title: "the event cannot be decoded", Status: http.StatusUnprocessableEntity,
			Detail: err.Error(), Docs: "docs/errors.md#bad-event"}
	}
	if event == nil {
		return nil, nil
	}
	call := &router.Call{Namespace: request.Namespace, Type: e.spec.Target.String(), Key: event.Key, Body: event.Value, Async: true, Idempotency: request.Idempotency}
	call.Ext = functions.AppendExt(slices.Clip(request.Ext), functions.TagTimestamp, binary.LittleEndian.AppendUint64(nil, uint64(event.Time)))
	headers := map[string]string{}
	for _, h := range event.Headers {
		call.Ext, headers[h.Key] = functions.AppendHeader(call.Ext, []byte(h.Key), h.Value), string(h.Value)
	}
	identity := [3]string{e.spec.ID, "", headers[standard.HeaderWebhookID]}
	if identity[2] == "" {
		identity = [3]string{e.spec.ID, headers["ce_source"], headers["ce_id"]}
	}
	if identity[2] != "" {
		digest := sha256.Sum256(fmt.Appendf(nil, "%q", identity))
		call.Idempotency = fmt.Sprintf("%s%x", router.WebhookPrefix, digest[:16])
	}
	return call, nil
}

func (e *Endpoint) verify(request *router.Call) (err error) {
	if e.spec.Unsigned {
		if request.Signed() { // the sender expects a verification
			return errors.New("this webhook is unsigned; omit the webhook-signature header")
		}
		return nil
	}
	header := http.Header{}
	for name, value := range functions.HTTPHeaders(request.Header) {
		header.Set(string(name), string(value)) // the last one counts, as it does for deduplication
	}
	for _, verifier := range e.verifiers {
		if err = verifier.Verify(request.Body, header); err == nil {
			return nil
		}
	}
	switch {
	case errors.Is(err, standard.ErrNoMatchingSignature):
		return errors.New("no signature matches; check the secret, and that no proxy changes the body")
	case errors.Is(err, standard.ErrMessageTooOld), errors.Is(err, standard.ErrMessageTooNew):
		return errors.New("webhook-timestamp differs from the server's clock by more than 5 minutes")
	}
	return errors.New("send the headers webhook-id, webhook-timestamp (Unix seconds) and webhook-signature")
}

func (e *Endpoint) decode(request *router.Call) (*router.Record, error) {
	record := router.Record{Value: append([]byte{}, request.Body...), Time: time.Now().UnixMilli()}
	visible := append([]string{"content-type", standard.HeaderWebhookID, standard.HeaderWebhookTimestamp}, e.headers...)
	for name, value := range functions.HTTPHeaders(request.Header) {
		switch attribute, ok := strings.CutPrefix(string(name), "ce-"); {
		case ok && e.spec.Format == functions.FormatCloudEvents:
			if text, err := url.PathUnescape(string(value)); err == nil { // many SDKs do not encode
				value = []byte(text)
			}
			record.Headers = append(record.Headers, router.Header{Key: "ce_" + attribute, Value: value})
		case slices.Contains(visible, string(name)):
			record.Headers = append(record.Headers, router.Header{Key: string(name), Value: value})
		}
	}
	decoder, err := format.NewDecoder(&functions.IngressTopic{Decoding: e.spec.Decoding}, functions.Invalid{}, nil)
	if err != nil {
		return nil, err
	}
	return decoder.Decode(context.Background(), record) // without a registry it does not block
}
