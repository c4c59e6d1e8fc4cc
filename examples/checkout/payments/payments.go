// Package payments is a mock payment service. Like a real one, it carries out a request once per
// Idempotency-Key. It declines the card "declined".
package payments

import (
	"encoding/json"
	"maps"
	"net/http"
	"sync"
)

// Service is an http.Handler for /v1/charges and /v1/refunds.
type Service struct {
	token string

	mu       sync.Mutex
	statuses map[string]int   // by Idempotency-Key
	charged  map[string]int64 // by order
}

// New returns a service that requires a bearer token.
func New(token string) *Service {
	return &Service{token: token, statuses: map[string]int{}, charged: map[string]int64{}}
}

// Charged returns the sum of each order's charges, unless they were refunded.
func (s *Service) Charged() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.charged)
}

func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) { w.WriteHeader(s.process(r)) }

func (s *Service) process(r *http.Request) (status int) {
	if r.Header.Get("Authorization") != "Bearer "+s.token {
		return http.StatusUnauthorized
	}
	var p struct {
		Order, Card string
		Amount      int64
	}
	key := r.Header.Get("Idempotency-Key")
	if err := json.NewDecoder(r.Body).Decode(&p); err != nil || key == "" {
		return http.StatusBadRequest
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.statuses[key] != 0:
	case r.URL.Path == "/v1/refunds":
		delete(s.charged, p.Order)
		s.statuses[key] = http.StatusOK
	case r.URL.Path != "/v1/charges":
		return http.StatusNotFound
	case p.Card == "declined":
		s.statuses[key] = http.StatusPaymentRequired
	default:
		s.charged[p.Order] += p.Amount
		s.statuses[key] = http.StatusCreated
	}
	return s.statuses[key]
}
