package monitor

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/weir-run/weir/internal/shared/telemetry"
)

const (
	serviceKey = attribute.Key("service")
	statusKey  = attribute.Key("status")
)

// Service measures one task's calls to one HTTP service. It is safe for concurrent use, and a nil
// Service measures nothing.
type Service struct {
	attributes      []attribute.KeyValue
	requests        metric.Float64Histogram
	pending, failed atomic.Int64
}

// Service starts measuring the service with the given ID.
func (m *Meter) Service(id string) *Service {
	if m == nil {
		return nil
	}
	s := &Service{requests: m.requests, attributes: []attribute.KeyValue{
		telemetry.Job.String(m.scope.Job), telemetry.Task.Int(m.scope.ID), serviceKey.String(id),
	}}
	m.services.Store(id, s)
	return s
}

// AddPending changes the number of calls without a result.
func (s *Service) AddPending(n int64) {
	if s != nil {
		s.pending.Add(n)
	}
}

// Failed counts a call whose last attempt failed.
func (s *Service) Failed() {
	if s != nil {
		s.failed.Add(1)
	}
}

// Requested records an attempt, unless the end of ctx interrupted it.
func (s *Service) Requested(ctx context.Context, status int, took time.Duration) {
	if s != nil && ctx.Err() == nil {
		s.requests.Record(ctx, took.Seconds(), metric.WithAttributes(s.attributes...), metric.WithAttributes(statusKey.String(strconv.Itoa(status))))
	}
}

func (i *Instruments) observeServices(o metric.Observer, m *Meter) {
	for _, value := range m.services.Range {
		s := value.(*Service)
		i.gauge(o, "weir.service.calls.pending", float64(s.pending.Load()), s.attributes...)
		i.count(o, "weir.service.calls.failed", s.failed.Load(), s.attributes...)
	}
}
