package adapters

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/format"
)

// Check verifies the external systems that a job uses, and returns a summary for the user.
func (a *Set) Check(ctx context.Context, job *functions.Job) ([]string, error) {
	checked, err := a.checkConnectors(ctx, job)
	if err != nil {
		return nil, err
	}
	if err := a.checkEndpoints(job); err != nil {
		return nil, err
	}
	if _, err := job.ResolveConfig(a.JobSecrets); err != nil {
		return nil, &router.Problem{Type: "secret-unavailable", Title: "cannot resolve a secret setting", Status: http.StatusUnprocessableEntity,
			Detail: err.Error(), Docs: "docs/reference/errors.md#secret-unavailable"}
	}
	if err := a.checkServices(job); err != nil {
		return nil, err
	}
	switch said, err := a.checkState(ctx, job); {
	case err != nil:
		return nil, err
	case said != "":
		checked = append(checked, said)
	}
	notes, err := a.env().CheckJob(ctx, job)
	return append(checked, notes...), err
}

// checkConnectors checks a job's expressions and registries, and each connector. A server
// that does not respond is only a note, because the job waits for it.
func (a *Set) checkConnectors(ctx context.Context, job *functions.Job) (notes []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, connector.CheckTimeout)
	defer cancel()
	failures := []error{format.Check(job)}
	report := func(name, note string, err error) {
		if errors.Is(err, format.ErrUnavailable) {
			note, err = err.Error()+connector.WillWait, nil
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", name, err))
		} else if note != "" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	for _, part := range job.Connectors() {
		name := part.String()
		note, err := a.env().Check(ctx, part)
		report(name, note, err)
		if in := part.Ingress; in != nil {
			if !in.Kafka() && job.UsesKafka() && in.Cluster.Address == functions.EmbeddedCluster && a.Broker.Address == "" {
				report(name, "", errors.New("its dead letters need a Kafka cluster; start the server with --kafka, or remove deadLetter to store them with the checkpoint"))
			}
			report(name, "", a.checkRegistry(ctx, in.Registry, func(r *format.Registry) error { return r.CheckIngress(ctx, in) }))
		}
		if out := part.Egress; out != nil {
			report(name, "", a.checkRegistry(ctx, out.Registry, func(r *format.Registry) error { return r.CheckEgress(ctx, out) }))
		}
	}
	if err := errors.Join(failures...); err != nil {
		return nil, &router.Problem{Type: "bad-connector", Title: "an ingress, egress or webhook cannot be used", Status: http.StatusUnprocessableEntity,
			Detail: err.Error(), Docs: "docs/reference/errors.md#bad-connector"}
	}
	return notes, nil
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
