package kafkaio_test

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/weir-run/weir/router/kafkaio"
)

// nobody is an address that refuses connections, because its port is never assigned.
const nobody = "127.0.0.1:1"

// leader is a won campaign. Its session stays alive, so any successor must have evicted it.
type leader struct {
	lost   <-chan struct{}
	resign func()
}

func wins(t *testing.T, e *kafkaio.Elector) (l leader) {
	t.Helper()
	within(t, "be chosen", func(ctx context.Context) (err error) {
		l.lost, l.resign, err = e.Campaign(ctx)
		return err
	})
	return l
}

// stands starts another candidate's campaign.
func stands(t *testing.T, e *kafkaio.Elector) <-chan error {
	end := make(chan error, 1)
	var campaign sync.WaitGroup
	campaign.Go(func() {
		_, resign, err := e.Campaign(t.Context())
		if err == nil {
			resign()
		}
		end <- err
	})
	t.Cleanup(campaign.Wait) // the context has ended by then
	return end
}

// removed waits until the leader loses its leadership and the next one is elected.
func (l leader) removed(t *testing.T, next <-chan error) {
	t.Helper()
	within(t, "remove the leader", func(ctx context.Context) error {
		select {
		case <-l.lost:
		case <-ctx.Done():
			return ctx.Err()
		}
		l.resign()
		return <-next
	})
}

// awaitProbes accepts connections until n have closed without data, or l is closed. Connections
// with data are from clients of other tests, whose server had this port before.
func awaitProbes(l net.Listener, n int) {
	for n > 0 {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		if _, err := conn.Read(make([]byte, 1)); err == io.EOF {
			n--
		}
		_ = conn.Close()
	}
}

// removals tests the evictions that do not wait for a session timeout.
func removals(t *testing.T, cluster string) {
	t.Run("ALeaderThatListensNoMore", func(t *testing.T) {
		l, err := net.Listen("tcp", fixedAddress(t)) // no other test may reuse the port
		if err != nil {
			t.Fatal(err)
		}
		first := wins(t, elector(t, cluster, l.Addr().String(), "first"))
		go func() { // it is also evicted if the machine pauses for a whole session
			<-first.lost
			_ = l.Close()
		}()
		next := stands(t, elector(t, cluster, nobody, "second"))
		awaitProbes(l, 2) // the first may have timed out
		_ = l.Close()
		first.removed(t, next)
	})
	t.Run("WhatAProcessWasBeforeItWasStartedAgain", func(t *testing.T) {
		first := wins(t, elector(t, cluster, nobody, "first"))
		first.removed(t, stands(t, elector(t, cluster, nobody, "first")))
	})
}

func TestAnElectionDoesNotWaitForWhoIsGone(t *testing.T) {
	for name, opts := range map[string][]kfake.Opt{"newer": nil, "older": {older()}} {
		t.Run(name, func(t *testing.T) {
			_, broker := fake(t, opts...)
			removals(t, broker.address)
		})
	}
}
