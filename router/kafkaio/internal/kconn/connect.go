package kconn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router/kafkaio/internal/auth"
)

const (
	// FirstBackoff is short because CONCURRENT_TRANSACTIONS after a commit heals within a millisecond or two; the
	// library's own 250 ms would become the latency of every busy lane.
	FirstBackoff = time.Millisecond
	// MaxBackoff keeps the wait after an outage short and an outage cheap.
	MaxBackoff = time.Second
	// RequestTimeout bounds one request and its retries, so that a stalled broker is noticed and said.
	RequestTimeout = 15 * time.Second
)

// Dial opens a connection to a broker in place of TCP: to one in this process.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Secrets resolves a credential reference such as ${env:NAME} when a connection is made.
type Secrets func(ref string) (string, error)

// Options returns the options that all clients of a cluster share. It does not connect.
func Options(c functions.Cluster, secrets Secrets, clientID string, w *Monitor, dial Dial) ([]kgo.Opt, error) {
	seeds := Seeds(c)
	if len(seeds) == 0 {
		return nil, errors.New("kafka cluster has no address")
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID(clientID), kgo.WithHooks(w),
		kgo.RetryBackoffFn(Backoff), kgo.DisableClientMetrics(),
	}
	dial, err := NewDialer(c, secrets, dial, w.log)
	if err != nil {
		return nil, err
	}
	live := newLiveness(dial)
	opts = append(opts, kgo.Dialer(live.dial), kgo.WithHooks(live))
	if c.SASL != nil {
		m, err := auth.New(c.SASL, secrets)
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(m))
	}
	return opts, nil
}

// Seeds returns the bootstrap addresses of a cluster.
func Seeds(c functions.Cluster) (seeds []string) {
	for s := range strings.SplitSeq(c.Address, ",") {
		if s = strings.TrimSpace(s); s != "" {
			seeds = append(seeds, s)
		}
	}
	return seeds
}

// NewDialer is how the brokers of a cluster are connected: over TLS when it says so, else by dial, and without that by TCP.
func NewDialer(c functions.Cluster, secrets Secrets, dial Dial, log *slog.Logger) (Dial, error) {
	switch {
	case c.TLS != nil:
		keys, err := openKeys(c.TLS, secrets, log)
		return keys.dial, err
	case dial != nil:
		return dial, nil
	}
	return (&net.Dialer{Timeout: dialTimeout}).DialContext, nil
}

// reach is what is known of a broker.
type reach uint8

const (
	reached reach = iota
	away          // no connection comes about
	unfit         // it does, but the broker and the settings do not fit
)

// Monitor observes the connections of one or more clients. It logs each outage and recovery once,
// tracks throttling, and reports the first authentication failure and the first ConnectionError on
// its channels.
type Monitor struct {
	throttles throttles

	log     *slog.Logger
	Refused chan error            // capacity 1: the first refusal
	Misfits chan *ConnectionError // capacity 1: the first misfit

	mu     sync.Mutex // guards what follows
	states map[string]reach
	fitted map[string]bool // those that were reached once: settings do not change, so that what ends a connection is no misfit
}

// NewMonitor returns a Monitor to pass to Options.
func NewMonitor(log *slog.Logger) *Monitor {
	return &Monitor{log: log, Refused: make(chan error, 1), Misfits: make(chan *ConnectionError, 1), states: map[string]reach{}, fitted: map[string]bool{}}
}

// OnBrokerConnect is the client's hook after each attempt to connect. conn is nil when no connection came about.
func (w *Monitor) OnBrokerConnect(meta kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, errExpiredBeforeDial) {
		return
	}
	if timed, ok := conn.(*timedConn); ok {
		conn = timed.Conn
	}
	addr := net.JoinHostPort(meta.Host, fmt.Sprint(meta.Port))
	state := reached
	if err != nil {
		state = away
		m := misfit(addr, conn, err)
		if m != nil && (m.Misfit == WantsTLS || m.Misfit == NoTLS) && w.fits(addr) {
			m, err = nil, m.Err // the broker was stopped, or killed
		}
		if m != nil {
			err = m
			if m.Misfit != Silent { // it may hang
				state = unfit
			}
			select {
			case w.Misfits <- m:
			default:
			}
		}
	}
	if IsAuth(err) {
		if state == away {
			err = fmt.Errorf("connect to kafka %s: %w", addr, AuthError(err))
		}
		select {
		case w.Refused <- err:
		default:
		}
		return
	}
	w.mu.Lock()
	was := w.states[addr]
	w.states[addr] = state
	w.fitted[addr] = w.fitted[addr] || state == reached
	w.mu.Unlock()
	switch {
	case state == was:
	case state == away:
		w.log.Warn("kafka cannot be reached; retrying", "broker", addr, "err", err)
	case state == unfit:
		w.log.Warn("kafka cannot be used with these settings; retrying", "broker", addr, "err", err)
	default:
		w.log.Info("kafka is reachable again", "broker", addr)
	}
}

// Explain returns a refusal or misfit since the last call in place of err, which may be only the
// timeout that followed it. It returns nil if err is nil. It reads both channels.
func (w *Monitor) Explain(err error) error {
	cause := err
	select {
	case cause = <-w.Misfits:
	default:
	}
	select {
	case cause = <-w.Refused:
	default:
	}
	if err == nil {
		return nil
	}
	return cause
}

func (w *Monitor) fits(addr string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fitted[addr]
}
