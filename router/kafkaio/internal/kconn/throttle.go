package kconn

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// throttleLogInterval is the minimum time between two warnings about throttling.
	throttleLogInterval = time.Minute
	// throttleMemory is how long a throttle is still reported after it has ended. A client that
	// exceeds its quota is throttled in short, repeated bursts.
	throttleMemory = 5 * time.Second
)

// throttleTotal is the sum of all throttle times in this process, in nanoseconds.
var throttleTotal atomic.Int64

// ThrottleTime returns how long brokers have throttled the Kafka connections of this process for
// exceeding a quota, summed over all connections.
func ThrottleTime() time.Duration { return time.Duration(throttleTotal.Load()) }

// throttles records the throttle that ends last among a set of connections.
type throttles struct {
	mu     sync.Mutex
	until  time.Time
	node   int32
	logged time.Time
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (w *Monitor) OnBrokerThrottle(meta kgo.BrokerMetadata, d time.Duration, _ bool) {
	throttleTotal.Add(int64(d))
	t, now := &w.throttles, time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if until := now.Add(d); until.After(t.until) {
		t.until, t.node = until, meta.NodeID
	}
	if now.Sub(t.logged) >= throttleLogInterval {
		t.logged = now
		w.log.Warn("kafka is throttling this client because it exceeds a quota", "broker", meta.NodeID, "delay", d)
	}
}

// Throttling describes a current or recent throttle, or returns "".
func (w *Monitor) Throttling() string {
	t := &w.throttles
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.until) > throttleMemory {
		return ""
	}
	return fmt.Sprintf("broker %d is throttling this client (quota exceeded)", t.node)
}

// throttledBroker is a broker whose next request gets extra time. The client library waits out a
// throttle within the request's deadline, and drops the connection if that expires.
type throttledBroker struct {
	*kgo.Broker
	extra time.Duration
}

// Broker returns the destination for one request that a quota may delay.
func (w *Monitor) Broker(cl *kgo.Client, node int32) Requester {
	t := &w.throttles
	t.mu.Lock()
	defer t.mu.Unlock()
	return throttledBroker{cl.Broker(int(node)), max(0, time.Until(t.until))}
}
