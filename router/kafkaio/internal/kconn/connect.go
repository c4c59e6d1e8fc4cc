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
	// FirstBackoff is short because CONCURRENT_TRANSACTIONS after a commit clears in 1 or 2 ms.
	// franz-go's default of 250 ms would become the latency of every busy lane.
	FirstBackoff = time.Millisecond
	// MaxBackoff balances quick recovery against load during an outage.
	MaxBackoff = time.Second
	// RequestTimeout bounds a request and its retries, so that a stalled broker is reported.
	RequestTimeout = 15 * time.Second
)

// Dial replaces TCP for connections to a broker, such as an in-process one.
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

// NewDialer returns a cluster's dialer: TLS if configured, or else dial, or else plain TCP.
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

// reach is the last known connection state of a broker.
type reach uint8

const (
	reached reach = iota
	away          // connections fail
	unfit         // reachable, but it does not match the TLS or SASL settings
)

// Monitor observes the connections of one or more clients. It logs each outage and recovery once,
// tracks throttling, and reports the first authentication failure and the first ConnectionError on
// its channels.
type Monitor struct {
	throttles throttles

	log     *slog.Logger
	Refused chan error            // capacity 1: the first refusal
	Misfits chan *ConnectionError // capacity 1: the first misfit

	mu     sync.Mutex // guards the fields below
	states map[string]reach
	fitted map[string]bool // connected before, so a dropped connection is not a TLS mismatch
}

// NewMonitor returns a Monitor to pass to Options.
func NewMonitor(log *slog.Logger) *Monitor {
	return &Monitor{log: log, Refused: make(chan error, 1), Misfits: make(chan *ConnectionError, 1), states: map[string]reach{}, fitted: map[string]bool{}}
}

// OnBrokerConnect is the client's hook after each attempt. conn is nil if the dial failed.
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
			if m.Misfit != Silent { // a silent broker may just be frozen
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
