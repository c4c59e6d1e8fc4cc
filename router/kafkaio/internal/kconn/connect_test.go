package kconn

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAnOutageAndItsEndAreToldOnce(t *testing.T) {
	var log bytes.Buffer
	w := NewMonitor(slog.New(slog.NewTextHandler(&log, nil)))
	broker := kgo.BrokerMetadata{Host: "localhost", Port: 9092}
	for _, err := range []error{nil, syscall.ECONNREFUSED, syscall.ECONNREFUSED, nil, nil, syscall.ECONNREFUSED, nil} {
		w.OnBrokerConnect(broker, 0, nil, err)
	}
	if down, up := strings.Count(log.String(), "cannot be reached"), strings.Count(log.String(), "reachable again"); down != 2 || up != 2 {
		t.Errorf("%d warnings and %d all-clears, want 2 and 2:\n%s", down, up, log.String())
	}
}

func TestExpiredRequestIsNotLoggedAsAnOutage(t *testing.T) {
	var log strings.Builder
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	conn, err := newLiveness(new(net.Dialer).DialContext).dial(ctx, "tcp", "127.0.0.1:0")
	NewMonitor(slog.New(slog.NewTextHandler(&log, nil))).OnBrokerConnect(kgo.BrokerMetadata{}, 0, conn, err)
	if !errors.Is(err, context.DeadlineExceeded) || log.Len() > 0 {
		t.Errorf("error %v, log %q", err, log.String())
	}
}
