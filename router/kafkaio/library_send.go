package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

// librarySender is the at-least-once output with franz-go's producer. It works in rounds: all
// queued Sends are acknowledged before the next round starts, so a retry never reorders records.
type librarySender struct {
	e      *Egress
	wake   chan struct{} // capacity 1: Sends are queued
	writer libraryWriter // owned by run

	mu      sync.Mutex // guards the fields below
	waiting []librarySend
	stop    context.CancelFunc // ends run
	closed  bool
}

type librarySend struct {
	encoded []byte
	done    func(error)
}

func newLibrarySender(e *Egress) *librarySender {
	return &librarySender{e: e, wake: make(chan struct{}, 1), writer: libraryWriter{log: e.cfg.Log, delays: &e.delays}, stop: func() {}}
}

func (s *librarySender) accept(encoded []byte, done func(error)) {
	s.mu.Lock()
	s.waiting = append(s.waiting, librarySend{encoded, done})
	s.unlock()
	token(s.wake)
}

// close fails all queued Sends. If run is still active, it fails those of its current round.
func (s *librarySender) close() {
	s.mu.Lock()
	s.closed = true
	s.stop()
	s.unlock()
}

// unlock releases the lock, and fails the queued Sends if the sender is closed.
func (s *librarySender) unlock() {
	var over []librarySend
	if s.closed {
		over, s.waiting = s.waiting, nil
	}
	s.mu.Unlock()
	for _, one := range over {
		one.done(fmt.Errorf("send: %w", kgo.ErrClientClosed))
	}
}

// run sends until ctx is done. Sends that are unacknowledged by then end at close.
func (s *librarySender) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer s.writer.close()
	for ctx.Err() == nil {
		s.mu.Lock()
		round := s.waiting
		s.waiting, s.stop = nil, stop
		s.unlock()
		if left := s.round(ctx, round); len(left) > 0 {
			s.mu.Lock()
			s.waiting = append(left, s.waiting...)
			s.unlock()
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
		}
	}
	return nil
}

// round writes Sends together or, if that fails, one by one. It returns the rest if ctx ends.
func (s *librarySender) round(ctx context.Context, sends []librarySend) []librarySend {
	var encoded [][]byte
	for _, one := range sends {
		encoded = append(encoded, one.encoded)
	}
	s.writer.caution = caution{}
	together := len(sends) > 1 && s.try(ctx, encoded...) == nil
	for n, one := range sends {
		var err error
		if !together {
			if err = s.insist(ctx, one.encoded); ctx.Err() != nil {
				return sends[n:]
			}
		}
		if record := (*router.Refused)(nil); errors.As(err, &record) {
			err = fmt.Errorf("%w: send record %d to %s: %w", router.ErrRefused, record.Record, record.Topic, record.Err)
		}
		one.done(err)
	}
	return nil
}

// insist retries one Send until it is acknowledged or fails permanently.
func (s *librarySender) insist(ctx context.Context, encoded ...[]byte) error {
	defer s.e.delays.clear(s)
	var refusal refusalClock
	s.writer.caution = caution{}
	for n := 1; ; n++ {
		err := s.try(ctx, encoded...)
		switch {
		case err == nil:
			return nil
		case refusal.tolerates(err, s.e.refusalGrace):
		case errors.Is(err, router.ErrRefused):
			return err
		case kconn.IsAuth(err), errors.Is(err, router.ErrOutbox), !kconn.Retriable(err) && n >= transactTries:
			return fmt.Errorf("send: %w", kconn.AuthError(err))
		case n == stuckTries:
			s.e.cfg.Log.Warn("cannot write records; retrying", "err", err)
		}
		s.e.delays.set(s, err)
		if err := kconn.Pause(ctx, n); err != nil {
			return err
		}
	}
}

// try writes records once. The library chooses their partitions.
func (s *librarySender) try(ctx context.Context, encoded ...[]byte) error {
	records, err := s.e.libraryRecords(ctx, encoded, func(*topic, *router.EgressRecord) int32 { return -1 })
	if err == nil && s.writer.cl == nil {
		s.writer.cl, err = s.e.newLibraryProducer(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	}
	if err != nil {
		return err
	}
	culprit, err := s.writer.write(ctx, records)
	if culprit != nil {
		return &router.Refused{Record: slices.Index(records, culprit), Topic: culprit.Topic, Err: err}
	}
	return err
}
