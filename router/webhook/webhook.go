// Package webhook verifies a request to a webhook and converts it to a call of a function.
//
// The event's ID becomes the idempotency key of the call, so duplicates are detected in the job's
// checkpointed state.
package webhook

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
)

// Endpoint is one webhook of a job.
type Endpoint struct {
	// Log, if set, receives warnings about the results of expressions.
	Log *slog.Logger

	spec    *functions.Webhook
	headers []string // further request headers that the function may see
	scheme  scheme
	secrets []string
}

// New resolves the secrets of a webhook. requestHeaders is the job's http.requestHeaders.
func New(spec *functions.Webhook, requestHeaders []string, secrets func(reference string) (string, error)) (*Endpoint, error) {
	e := &Endpoint{spec: spec, headers: requestHeaders, scheme: schemeNamed(spec.Signature)}
	if spec.Unsigned {
		return e, nil
	}
	text, err := secrets(spec.Secret)
	if err != nil {
		return nil, fmt.Errorf("secret: %w", err)
	}
	if e.secrets, err = e.scheme.secrets(text); err != nil {
		return nil, fmt.Errorf("secret %s %w", spec.Secret, err)
	}
	return e, nil
}

func badSignature(detail string) *router.Problem {
	return &router.Problem{Type: "bad-signature", Title: "the webhook signature is not valid", Status: http.StatusUnauthorized,
		Detail: detail, Docs: "docs/reference/errors.md#bad-signature"}
}

// Receive returns the call that delivers the event in request, or nil if the filter drops it. A
// read-only request is a handshake. Its result is read-only too, and holds the response's headers.
//
// If a signed event cannot be decoded, the problem comes with a call that makes it a dead letter.
func (e *Endpoint) Receive(request *router.Call) (*router.Call, *router.Problem) {
	header := http.Header{}
	for name, value := range functions.HTTPHeaders(request.Header) {
		header.Set(string(name), string(value)) // the last one counts, as it does in expressions
	}
	if request.ReadOnly || header.Get(standard.HeaderWebhookChallenge) != "" {
		return e.handshake(header)
	}
	id, err := e.verify(request, header)
	if err != nil {
		return nil, badSignature(err.Error())
	}
	event, err := e.decode(e.record(request))
	if err != nil {
		if e.spec.Signature == functions.SignatureGitHub && bytes.HasPrefix(request.Body, []byte("payload=")) {
			err = fmt.Errorf("%w; the body is form-encoded, so set the webhook's content type on GitHub to application/json", err)
		}
		return e.deadLetter(request, id, err), &router.Problem{Type: "bad-event", Title: "the event cannot be decoded", Status: http.StatusUnprocessableEntity,
			Detail: err.Error(), Docs: "docs/reference/errors.md#bad-event"}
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
	identity := [3]string{e.spec.ID, "", id}
	if identity[2] == "" {
		identity = [3]string{e.spec.ID, headers["ce_source"], headers["ce_id"]}
	}
	if identity[2] != "" {
		call.Idempotency = idempotencyKey(identity)
	}
	return call, nil
}

// idempotencyKey takes the ID of a webhook, and the source and ID of an event.
func idempotencyKey(identity [3]string) string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q", identity))
	return fmt.Sprintf("%s%x", router.WebhookPrefix, digest[:16])
}

// deadLetter returns the call that records a refused event, or nil if anyone could have sent it. The
// letter has the event's idempotency key, so a redrive and the sender's retry do not both apply.
func (e *Endpoint) deadLetter(request *router.Call, id string, cause error) *router.Call {
	if e.spec.Unsigned {
		return nil
	}
	record := e.record(request)
	ext := functions.AppendExt(nil, router.TagRefused, []byte(cause.Error()))
	for _, h := range record.Headers {
		ext = functions.AppendHeader(ext, []byte(h.Key), h.Value)
	}
	ext = functions.AppendHeader(ext, []byte(router.LetterIngress), []byte(sourceName(e.spec)))
	ext = functions.AppendHeader(ext, []byte(router.LetterTimestamp), strconv.AppendInt(nil, record.Time, 10))
	return &router.Call{
		Namespace: request.Namespace, Type: e.spec.Target.String(), Key: []byte(sourceName(e.spec)), Body: record.Value, Ext: ext,
		Idempotency: idempotencyKey([3]string{e.spec.ID, "", id}),
	}
}

// sourceName names a webhook in dead letters. No ID of an ingress has a space.
func sourceName(spec *functions.Webhook) string { return "webhook " + spec.ID }

// AsIngress returns an ingress that decodes and routes the dead letters of a webhook's events.
func AsIngress(spec *functions.Webhook) functions.Ingress {
	return functions.Ingress{ID: sourceName(spec), Topics: []functions.IngressTopic{{
		Decoding: spec.Decoding, Targets: []functions.TypeName{spec.Target}, Handlers: map[string]string{spec.Target.String(): spec.Handler},
	}}}
}

// verify returns the sender's ID of the event, if there is one.
func (e *Endpoint) verify(request *router.Call, header http.Header) (id string, err error) {
	if e.spec.Unsigned {
		if request.Signed() { // the sender expects a verification
			return "", errors.New("this webhook is unsigned; omit the webhook-signature header")
		}
		return header.Get(standard.HeaderWebhookID), nil
	}
	for _, secret := range e.secrets {
		if id, err = e.scheme.verify(secret, header, request.Body); err == nil {
			break
		}
	}
	return id, err
}

func (e *Endpoint) record(request *router.Call) router.Record {
	record := router.Record{Value: append([]byte{}, request.Body...), Time: time.Now().UnixMilli()}
	visible := slices.Concat([]string{"content-type"}, e.scheme.visible, e.headers)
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
	return record
}

func (e *Endpoint) decode(record router.Record) (*router.Record, error) {
	decoder, err := format.NewDecoder(&functions.IngressTopic{Decoding: e.spec.Decoding}, functions.Invalid{}, nil)
	if err != nil {
		return nil, err
	}
	decoder.WarnTo(e.Log, e.spec.ID)
	return decoder.Decode(context.Background(), record) // without a registry it does not block
}
