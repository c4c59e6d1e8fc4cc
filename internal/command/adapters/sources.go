package adapters

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
	"github.com/weir-run/weir/router/webhook"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// Ingress opens an ingress or a schedule, with its formats and expressions applied.
func (a *Set) Ingress(r *taskmanager.IngressRequest) (router.Ingress, error) {
	registry, err := a.registry(r.Spec.Registry)
	if err != nil {
		return nil, err
	}
	return format.Wrap(r.Spec, registry, r.Log, func() (router.Ingress, error) { return a.env().OpenIngress((*router.IngressRequest)(r)) })
}

// registry returns nil if spec is nil.
func (a *Set) registry(spec *functions.Registry) (*format.Registry, error) {
	if spec == nil {
		return nil, nil
	}
	return format.OpenRegistry(format.RegistryConfig{Spec: *spec, Secrets: a.JobSecrets, Log: a.Log, Cache: &a.registries})
}

// Encoder returns the encoder of an egress that has a format.
func (a *Set) Encoder(ctx context.Context, job *functions.Job, spec *functions.Egress) (router.Encoder, error) {
	switch spec.Format {
	case functions.FormatJSON:
		return format.EncodeJSON, nil
	case functions.FormatCloudEvents:
		return format.CloudEventEncoder(job, spec.CloudEvents), nil
	}
	registry, err := a.registry(spec.Registry)
	if err != nil {
		return nil, err
	}
	return registry.Encoder(ctx, spec)
}

// Webhook verifies and decodes a request. It reads the secret each time, so rotating one needs no
// deployment.
func (a *Set) Webhook(job *functions.Job, spec *functions.Webhook, request *router.Call) (*router.Call, *router.Problem) {
	endpoint, err := webhook.New(spec, job.HTTP.RequestHeaders, a.JobSecrets)
	if err != nil { // the client is not authenticated, so only the log has the cause
		a.Log.Error("cannot verify a webhook request", "job", job.Name, "webhook", spec.ID, "err", err)
		return nil, &router.Problem{Type: "bad-connector", Title: "the webhook's secret is unavailable", Status: http.StatusServiceUnavailable,
			Detail: "see the server's log", Docs: "docs/reference/errors.md#bad-connector"}
	}
	endpoint.Log = slog.New(webhookHandler{a.Log.Handler(), &a.webhookWarnings, job.Name, spec.ID})
	return endpoint.Receive(request)
}
