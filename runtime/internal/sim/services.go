package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/delayed"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/sdk/abi"
)

const (
	serviceID       = "customs"
	resultHandler   = "cleared"
	serviceAttempts = 2
)

var errConnection = errors.New("connection reset")

// service returns the service's settings. Its backoff is too short for jitter, which is not seeded.
// Longer delays come from Retry-After.
func (p *parcelPlan) service() functions.Service {
	return functions.Service{
		ID: serviceID, URL: "http://customs.invalid", Timeout: time.Minute, Concurrency: p.connections, RetryOn: []int{http.StatusServiceUnavailable},
		Retry: functions.Retry{Attempts: serviceAttempts, Backoff: time.Millisecond, MaxBackoff: time.Millisecond},
	}
}

func serviceCall(body []byte) abi.Op {
	return abi.Op{
		Kind: abi.Request, Target: []byte(serviceID), Type: []byte(http.MethodPost), Topic: []byte(resultHandler),
		Value: body, Ext: abi.AppendHeader(nil, abi.HeaderTag, body),
	}
}

// service is the simulated HTTP service. It responds with the request's Idempotency-Key.
type service struct {
	world *world

	mu        sync.Mutex      // guards what follows
	committed map[string]bool // keys of the calls that have been in a checkpoint
	keys      map[visit]string
	failures  map[visit]int
}

func newService(w *world) *service {
	return &service{world: w, committed: map[string]bool{}, keys: map[visit]string{}, failures: map[visit]int{}}
}

// timersIn returns the delayed messages of a checkpoint's state, including pending calls.
func (w *world) timersIn(values map[stateKey][]byte) (timers []delayed.Entry) {
	for k, value := range values {
		if k.state != functions.DelayedState {
			continue
		}
		var e delayed.Entry
		if err := e.Parse([]byte(k.key), value); err != nil {
			w.violate("timers", "entry %q: %v", k.key, err)
		}
		timers = append(timers, e)
	}
	return timers
}

// commit notes the pending calls of a checkpoint.
func (s *service) commit(values map[stateKey][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.world.timersIn(values) {
		s.committed[string(e.Token)] = true
	}
}

// checkRequest checks that a call is committed, and has the same key in every attempt.
func (s *service) checkRequest(p parcel, key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch before, repeated := s.keys[p.visit()]; {
	case !s.committed[key]:
		s.world.violate("services", "the call of %+v is sent before a checkpoint contains it", p)
	case repeated && key != before:
		s.world.violate("services", "the call of %+v has the keys %s and %s", p, before, key)
	}
	s.keys[p.visit()] = key
}

// checkResult checks that a result is the call's own response, or follows its last attempt.
func (s *service) checkResult(p parcel, c *runtimetest.Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch cause := abi.PseudoHeader(c.Ext, abi.HeaderError); {
	case cause != nil && s.failures[p.visit()] < serviceAttempts:
		s.world.violate("services", "the call of %+v ends after %d failures: %s", p, s.failures[p.visit()], cause)
	case cause == nil && string(c.Value) != s.keys[p.visit()]:
		s.world.violate("services", "the call of %+v has the response %q; want %q", p, c.Value, s.keys[p.visit()])
	}
}

// callService implements router.CallService.
func (p *process) callService(ctx context.Context, r *router.ServiceRequest) (router.ServiceResponse, error) {
	if r.Service.ID == bankID {
		return p.callBank(ctx, r)
	}
	if r.Service.ID == notaryID {
		return p.callNotary(ctx, r)
	}
	var sent parcel
	if err := json.Unmarshal(r.Body, &sent); err != nil {
		return router.ServiceResponse{}, err
	}
	s := p.world.service
	s.checkRequest(sent, r.IdempotencyKey)
	said := p.roundTrip(ctx, fmt.Sprint("service/", sent.visit()))
	switch {
	case said == died:
		return router.ServiceResponse{}, errDied
	case said == proceed && sent.stop() != stopBrokenCall:
		return router.ServiceResponse{Status: http.StatusOK, Body: []byte(r.IdempotencyKey)}, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failures[sent.visit()]++; said == doubt {
		return router.ServiceResponse{}, errConnection
	}
	return router.ServiceResponse{Status: http.StatusServiceUnavailable, Header: [][2]string{{"retry-after", fmt.Sprint(sent.Delay/1000 + sent.Delay%2)}}}, nil
}

// roundTrip waits until the scheduler completes an HTTP request. It returns died if ctx ends first.
func (p *process) roundTrip(ctx context.Context, name string) verdict {
	answer := make(chan verdict, 1)
	p.world.scheduler.add(&pending{lane: fmt.Sprintf("%d/%s", p.number, name), kind: external, process: p, happen: func(v verdict) { answer <- v }})
	select {
	case said := <-answer:
		return said
	case <-ctx.Done():
		return died
	}
}
