package adapters

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/fileio"
	"github.com/weir-run/weir/router/format"
	"github.com/weir-run/weir/router/redisio"
	"github.com/weir-run/weir/router/webhook"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// checkConnectors checks a job's expressions, files, streams, registries and webhooks. A server
// that does not respond is only a note, because the job waits for it.
func (a *Set) checkConnectors(ctx context.Context, job *functions.Job) (notes []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	failures := []error{format.Check(job)}
	report := func(name, note string, err error) {
		if errors.Is(err, format.ErrUnavailable) {
			note, err = err.Error()+"; the job will wait for it", nil
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", name, err))
		} else if note != "" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	for i := range job.Ingresses {
		in := &job.Ingresses[i]
		note, err := a.checkSource(ctx, job, &taskmanager.IngressRequest{Spec: in, Log: a.Log})
		report("ingress "+in.ID, note, err)
		report("ingress "+in.ID, "", a.checkRegistry(ctx, in.Registry, func(r *format.Registry) error { return r.CheckIngress(ctx, in) }))
	}
	for i := range job.Egresses {
		out := &job.Egresses[i]
		report("egress "+out.ID, "", a.checkRegistry(ctx, out.Registry, func(r *format.Registry) error { return r.CheckEgress(ctx, out) }))
	}
	for i := range job.Webhooks {
		_, err := webhook.New(&job.Webhooks[i], nil, a.JobSecrets)
		report("webhook "+job.Webhooks[i].ID, "", err)
	}
	if err := errors.Join(failures...); err != nil {
		return nil, &router.Problem{Type: "bad-connector", Title: "an ingress, egress or webhook cannot be used", Status: http.StatusUnprocessableEntity,
			Detail: err.Error(), Docs: "docs/errors.md#bad-connector"}
	}
	return notes, nil
}

func (a *Set) checkSource(ctx context.Context, job *functions.Job, r *taskmanager.IngressRequest) (note string, err error) {
	switch in := r.Spec; {
	case in.Kafka():
		return "", nil
	case job.UsesKafka() && in.Cluster.Address == functions.EmbeddedCluster && a.Broker.Address == "":
		return "", errors.New("its dead letters need a Kafka cluster; start the server with --kafka, or remove deadLetter to store them with the checkpoint")
	case in.File != nil:
		n, err := fileio.Check(a.fileConfig(r))
		return fmt.Sprintf("files of ingress %s: %d", in.ID, n), err
	}
	if reached, err := redisio.Check(ctx, a.redisConfig(r)); reached || err != nil {
		return "streams are readable on " + r.Spec.Redis.Address, err
	}
	return "Redis at " + r.Spec.Redis.Address + " is unavailable; the job will wait for it", nil
}

// checkRegistry checks a registry, which may be nil, and then the schemas that the job needs.
func (a *Set) checkRegistry(ctx context.Context, spec *functions.Registry, checkSchemas func(*format.Registry) error) error {
	registry, err := a.registry(spec)
	if registry == nil || err != nil {
		return err
	}
	if err := registry.Ping(ctx); err != nil {
		return err
	}
	return checkSchemas(registry)
}
