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

// nobody is an address that refuses connections: the port is not given to anybody.
const nobody = "127.0.0.1:1"

// leader is a campaign that was won. Its session does not end while it lives, and so whoever takes its place removed it.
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

// stands has another one wait for its choice.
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

// removed waits until the leader is told that it is not one, and the next is chosen.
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

// removals are those that an election does not wait for.
func removals(t *testing.T, cluster string) {
	t.Run("ALeaderThatListensNoMore", func(t *testing.T) {
		l, err := net.Listen("tcp", fixedAddress(t)) // nobody else may listen there after it
		if err != nil {
			t.Fatal(err)
		}
		first := wins(t, elector(t, cluster, l.Addr().String(), "first"))
		go func() { // it is removed as well when the machine stands still for as long as its session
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
