package telemetry

import (
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
)

// Scoped returns a meter for a component that ends before its process does, and a function that
// unregisters the component's callbacks. Otherwise they would report stale values and keep the
// component in memory. A nil meter stays nil.
func Scoped(meter metric.Meter) (scoped metric.Meter, unregister func()) {
	if meter == nil {
		return nil, func() {}
	}
	m := &scopedMeter{Meter: meter}
	return m, m.unregister
}

type scopedMeter struct {
	metric.Meter
	mu            sync.Mutex
	registrations []metric.Registration
}

func (m *scopedMeter) RegisterCallback(f metric.Callback, instruments ...metric.Observable) (metric.Registration, error) {
	registration, err := m.Meter.RegisterCallback(f, instruments...)
	if registration != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.registrations = append(m.registrations, registration)
	}
	return registration, err
}

func (m *scopedMeter) unregister() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, registration := range m.registrations {
		if err := registration.Unregister(); err != nil {
			otel.Handle(err)
		}
	}
}
