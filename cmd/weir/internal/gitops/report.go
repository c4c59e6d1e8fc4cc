package gitops

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/shared/telemetry"
)

const (
	readyMetric = "weir.gitops.resource.ready"
	// maxEventMessage limits the characters of an event's message.
	maxEventMessage = 1000
)

var kindNames = map[kubeapi.Resource]string{kubeapi.WeirJobs: "WeirJob", kubeapi.WeirNamespaces: "WeirNamespace"}

// Metrics returns the definitions of the reconciler's metrics.
func Metrics() []telemetry.Metric {
	return []telemetry.Metric{{Name: readyMetric, Kind: telemetry.Gauge, Attributes: []string{"kind", "resource", "reason"},
		Help: "1 if the current spec of a WeirJob or WeirNamespace is ready, and otherwise 0. Only the leader has it."}}
}

// observe exports the statuses as Kubernetes has them.
func (r *Reconciler) observe(meter metric.Meter) {
	set := telemetry.NewSet(meter, Metrics())
	gauge := set.Gauge(readyMetric)
	set.Observe(func(o metric.Observer) {
		r.mu.Lock()
		defer r.mu.Unlock()
		for kind, workers := range r.workers {
			for key, w := range workers {
				if w.object == nil {
					continue
				}
				reason, value := w.object.reported().reason, 0.0
				if reason == "" {
					reason = progressing
				} else if reason.ready() {
					value = 1
				}
				o.ObserveFloat64(gauge, value, metric.WithAttributes(
					attribute.String("kind", kindNames[kind]), attribute.String("resource", key), attribute.String("reason", string(reason))))
			}
		}
	})
}

// announce creates an event if an outcome, which has replaced last in the status, is a new refusal or
// stall. A failure is only logged, because the status has the same information.
func (p *pass) announce(ctx context.Context, last, result outcome) {
	bad := p.waiting || !result.reason.ready() && !result.reason.pending()
	news := result.reason != last.reason || p.waiting && result.message != last.message
	if !bad || !news || p.kube.Acquire(ctx, 1) != nil {
		return
	}
	defer p.kube.Release(1)
	m, now := &p.object.Metadata, time.Now().UTC().Format(time.RFC3339)
	namespace := m.Namespace
	if namespace == "" { // Kubernetes keeps the events of cluster-scoped objects there
		namespace = "default"
	}
	err := p.cfg.Kube.In(namespace).Create(ctx, kubeapi.Events, map[string]any{
		"metadata":       map[string]string{"generateName": "weir-"},
		"involvedObject": map[string]string{"apiVersion": "weir.run/v1alpha1", "kind": kindNames[p.kind], "namespace": m.Namespace, "name": m.Name, "uid": m.UID},
		"type":           "Warning", "reason": result.reason, "message": fmt.Sprintf("%.*s", maxEventMessage, result.message),
		"source": map[string]string{"component": "weir"}, "firstTimestamp": now, "lastTimestamp": now, "count": 1,
	})
	if err != nil && ctx.Err() == nil {
		p.cfg.Log.Warn("cannot create a Kubernetes event", "kind", p.kind, "name", p.object.key(), "err", err)
	}
}
