package kafkaio

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
	"github.com/weir-run/weir/router/kafkaio/internal/recordbatch"
)

const (
	// defaultRefusalGrace is how long a refusal that may be temporary is retried before it is final.
	defaultRefusalGrace = 2 * time.Minute
	// smallRequestTime is how long requests stay small after a large one got no response.
	smallRequestTime = time.Minute
)

// mayPass reports whether a broker's refusal can be temporary. Authorizers deny requests during
// rolling restarts, and Azure Event Hubs reports heavy throttling as POLICY_VIOLATION.
func mayPass(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.TopicAuthorizationFailed)
}

// refusalClock measures for how long one write has been refused.
type refusalClock struct{ first time.Time }

// tolerates reports whether err may pass and was first seen less than grace ago.
func (c *refusalClock) tolerates(err error, grace time.Duration) bool {
	if !mayPass(err) {
		return false
	}
	if c.first.IsZero() {
		c.first = time.Now()
	}
	return time.Since(c.first) < grace
}

// requestSizer chooses the size of produce requests. Brokers do not advertise their limit; they
// close the connection if a request exceeds it.
type requestSizer struct{ failed atomic.Pointer[time.Time] }

// limit returns how many bytes of batches a request may hold. A single batch may exceed it.
func (s *requestSizer) limit() int {
	if at := s.failed.Load(); at != nil && time.Since(*at) < smallRequestTime {
		return recordbatch.TargetSize
	}
	return kconn.MaxRequestBytes
}

// noResponse records that a request of this size failed without a response, and returns the error
// to report.
func (s *requestSizer) noResponse(size int, err error) error {
	if size <= recordbatch.TargetSize {
		return fmt.Errorf("produce: %w", err)
	}
	now := time.Now()
	s.failed.Store(&now)
	return fmt.Errorf("produce %d bytes, which may exceed the broker's request size limit: %w", size, err)
}
