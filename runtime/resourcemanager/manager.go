package resourcemanager

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/runtime/internal/wire"
)

// jobManager is the role that sends requests. Its endpoint has the same leadership number.
const jobManager = "jobmanager"

// tick is how often timeouts are checked.
const tick = time.Second

// Manager is the ResourceManager role.
type Manager struct {
	endpoint *wire.Endpoint
	slots    *slots
	fleet    *fleet                 // nil if TaskManagers are started manually
	leader   atomic.Pointer[string] // nil: none is connected; unused unless slots.apart
	driven   chan driven
	log      *slog.Logger
}

// Config configures a Manager.
type Config struct {
	// Fixed means that all TaskManagers exist from the start, as in a single process. A request
	// that exceeds their total slots is refused immediately.
	Fixed bool
	// Settle is how long membership must be stable before jobs are rebalanced; 0 means 30 s.
	Settle time.Duration
	// Fleet configures autoscaling. The zero value disables it.
	Fleet Fleet
	Log   *slog.Logger
}

// New returns a Manager that uses endpoint. Nothing runs before Run.
func New(endpoint *wire.Endpoint, config Config) *Manager {
	_, number := wire.ParseLeader(endpoint.Name())
	slots := newSlots(config.Fixed, wire.LeaderName(jobManager, number))
	slots.settle = cmp.Or(config.Settle, settleAfter)
	slots.apart = !config.Fixed && number == 0
	m := &Manager{endpoint: endpoint, slots: slots, driven: make(chan driven), log: config.Log}
	if config.Fleet.Driver != nil {
		m.fleet = newFleet(config.Fleet)
	}
	return m
}

// Run serves until ctx is done.
func (m *Manager) Run(ctx context.Context) error {
	m.endpoint.Watch()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	listings := make(chan inventory)
	var lister Lister
	if m.fleet != nil {
		lister, _ = m.fleet.Driver.(Lister)
	}
	if lister != nil {
		calls.Go(func() { m.pollInventory(ctx, lister, listings) })
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-ticker.C:
			m.step(now, "", nil)
		case latest := <-listings:
			m.fleet.inventory = latest
			m.reportEvictions()
		case d := <-m.driven:
			m.fleet.done(time.Now(), d.order, d.err, m.slots)
		case <-m.endpoint.Ready():
			if ctx.Err() != nil { // select picks at random if both are ready; never act after cancellation
				return nil
			}
			received, err := m.endpoint.Receive()
			if err != nil {
				return fmt.Errorf("resourcemanager: %w", err)
			}
			for _, r := range received {
				m.step(time.Now(), r.From, r.Message)
			}
		}
		if m.fleet != nil && m.Ready() == nil { // only a JobManager knows the demand
			for _, o := range m.fleet.step(time.Now(), m.slots) {
				reused := lister != nil && m.slots.displaced[o.name] != nil
				calls.Go(func() {
					if reused { // the order removes the previous instance, and with it the reason for its eviction
						listOnce(ctx, lister, listings)
					}
					m.drive(ctx, o)
				})
			}
		}
		m.answerDepartures()
	}
}

func (m *Manager) step(now time.Time, from string, message wire.Message) {
	if !m.heed(from, message) {
		return
	}
	for _, a := range m.slots.step(now, from, message) {
		if lost, ok := a.message.(*wire.Lost); ok {
			m.log.Warn("taskmanager lost", "taskmanager", lost.TaskManager)
		}
		m.endpoint.Send(a.to, a.message)
	}
}
