package routertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Sink is any transactional output, such as a topic or an append-only table. The suite writes
// records whose values are decimal numbers.
type Sink struct {
	// Create makes an empty output, and returns the topic of its records.
	Create func(t *testing.T) (topic string)
	// Open returns a new egress to an output.
	Open func(topic string) (router.Egress, error)
	// Read returns the key and the number of each visible record, in write order for each key.
	Read func(t testing.TB, topic string) []Record
	// Encode, if set, turns a key and a number into a value that the output accepts, such as a row.
	Encode func(key, number []byte) []byte
	// Adopts requires Egress.Adopt to succeed.
	Adopts bool
}

// TestSink checks router.Egress and router.Lane without any Kafka feature.
func TestSink(t *testing.T, s Sink) {
	t.Run("PublishedOutboxesAreVisibleOnceInOrder", s.publish)
	t.Run("PreparedOutboxIsSeenWhenPublished", s.prepared)
	t.Run("PreparedOutboxIsGivenUpForAnother", s.givenUp)
	t.Run("RecoverGivesUpWhatWasPrepared", s.abandoned)
	t.Run("RecoverSendsOnlyWhatLiesAboveTheMarker", s.recover)
	t.Run("RecoverOfANewLaneWritesMarkerZero", s.fresh)
	t.Run("MarkerThatDoesNotFitIsRefused", s.misfit)
	t.Run("FencedLanePublishesNothing", s.fenced)
	t.Run("LanesShareTopicsAndKeepTheirMarkers", s.lanes)
	t.Run("SendWritesInOrder", s.send)
	if s.Adopts {
		t.Run("AdoptedLaneGoesOn", s.adopted)
	}
}

func (s Sink) opened(t *testing.T, topic string) (context.Context, router.Egress) {
	t.Helper()
	e, err := s.Open(topic)
	return running(t, e, err)
}

// running runs an egress until the test ends. The context ends a test that hangs.
func running(t *testing.T, e router.Egress, err error) (context.Context, router.Egress) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	done := make(chan error, 1)
	go func() { done <- e.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := errors.Join(<-done, e.Close()); err != nil {
			t.Errorf("egress did not end in order: %v", err)
		}
	})
	return ctx, e
}

// lane opens a lane and recovers it.
func (s Sink) lane(ctx context.Context, t *testing.T, e router.Egress, id string, known bool, last uint64, cookie []byte, pending ...router.Pending) router.Lane {
	t.Helper()
	l, err := e.Lane(id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := l.Recover(ctx, known, last, cookie, pending); err != nil {
		t.Fatal(err)
	}
	return l
}

// outbox encodes records for a topic, in two pieces.
func (s Sink) outbox(topic string, records ...Record) [][]byte {
	pieces := make([][]byte, 2)
	for n, r := range records {
		out := router.EgressRecord{Topic: []byte(topic), Key: r.Key, Value: r.Value, Time: r.Time}
		if s.Encode != nil {
			out.Value = s.Encode(r.Key, r.Value)
		}
		for _, h := range r.Headers {
			out.Ext = functions.AppendHeader(out.Ext, []byte(h.Key), h.Value)
		}
		p := n * 2 / len(records)
		pieces[p] = router.AppendEgress(pieces[p], &out)
	}
	return pieces
}

// keyed are records with the values from to to-1 and a key of their own.
func keyed(from, to int) []Record {
	var r []Record
	for n := from; n < to; n++ {
		r = append(r, Record{Key: fmt.Appendf(nil, "key-%d", n%10), Value: fmt.Appendf(nil, "%d", n), Time: hourAgo + int64(n)})
	}
	return r
}

// wantOrder wants the values of each key to rise.
func wantOrder(t *testing.T, got []Record) {
	t.Helper()
	last := map[string]string{}
	for _, r := range got {
		before := last[string(r.Key)]
		if now := string(r.Value); len(now) < len(before) || len(now) == len(before) && now <= before {
			t.Fatalf("key %s: value %s after %s", r.Key, now, before)
		}
		last[string(r.Key)] = string(r.Value)
	}
}

func publish(ctx context.Context, t *testing.T, l router.Lane, number uint64, box [][]byte) {
	t.Helper()
	if err := l.Publish(ctx, number, box); err != nil {
		t.Fatal(err)
	}
}

func (s Sink) publish(t *testing.T) {
	name := s.Create(t)
	ctx, e := s.opened(t, name)
	l := s.lane(ctx, t, e, name+"/0", false, 0, nil)
	for n := range 20 {
		box := s.outbox(name, keyed(n*20, n*20+20)...)
		publish(ctx, t, l, uint64(n+1), box)
		for _, piece := range box { // the caller's again
			clear(piece)
		}
		wantValues(t, s.Read(t, name), 0, n*20+20)
	}
	wantOrder(t, s.Read(t, name))
	publish(ctx, t, l, 40, nil) // numbers may be left out, and an outbox may be empty
	wantValues(t, s.Read(t, name), 0, 400)
}

func (s Sink) recover(t *testing.T) {
	name := s.Create(t)
	ctx, e := s.opened(t, name)
	l := s.lane(ctx, t, e, name, false, 0, nil)
	box := func(n int) [][]byte { return s.outbox(name, keyed(n*20, n*20+20)...) }
	for n := range 5 {
		publish(ctx, t, l, uint64(n+1), box(n))
	}
	cookie := l.Cookie()
	publish(ctx, t, l, 6, box(5))
	// The manifest knows of outboxes 6 and 7, and that 5 is out; outbox 6 is out as well.
	again := s.lane(ctx, t, e, name, true, 7, cookie, router.Pending{Number: 6, Outbox: box(5)}, router.Pending{Number: 7, Outbox: box(6)})
	got := s.Read(t, name)
	wantValues(t, got, 0, 140)
	wantOrder(t, got)
	// Once more, as after a crash in the middle of that recovery.
	s.lane(ctx, t, e, name, true, 7, cookie, router.Pending{Number: 6, Outbox: box(5)}, router.Pending{Number: 7, Outbox: box(6)})
	wantValues(t, s.Read(t, name), 0, 140)
	if err := again.Publish(ctx, 8, box(7)); err == nil {
		t.Fatal("a lane that was taken over published")
	}
}

func (s Sink) fresh(t *testing.T) {
	name := s.Create(t)
	ctx, e := s.opened(t, name)
	s.lane(ctx, t, e, name, false, 0, nil)
	s.lane(ctx, t, e, name, false, 0, nil) // a crash before the manifest named it
	l := s.lane(ctx, t, e, name, true, 1, nil)
	publish(ctx, t, l, 2, s.outbox(name, keyed(0, 1)...))
	wantValues(t, s.Read(t, name), 0, 1)
}

func (s Sink) misfit(t *testing.T) {
	name := s.Create(t)
	ctx, e := s.opened(t, name)
	l, err := e.Lane(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Recover(ctx, true, 3, nil, nil); !errors.Is(err, router.ErrMarker) {
		t.Fatalf("recover of a lane without the marker it must have: %v, want %v", err, router.ErrMarker)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	publish(ctx, t, s.lane(ctx, t, e, name, false, 3, nil), 9, nil)
	again, err := e.Lane(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Recover(ctx, true, 8, nil, nil); !errors.Is(err, router.ErrMarker) {
		t.Fatalf("recover of a lane whose marker is above the manifest: %v, want %v", err, router.ErrMarker)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

func (s Sink) fenced(t *testing.T) {
	name := s.Create(t)
	ctx, e := s.opened(t, name)
	dead := s.lane(ctx, t, e, name, false, 0, nil)
	publish(ctx, t, dead, 1, s.outbox(name, keyed(0, 20)...))
	alive := s.lane(ctx, t, e, name, true, 1, dead.Cookie())
	publish(ctx, t, alive, 2, s.outbox(name, keyed(20, 40)...))
	if err := dead.Publish(ctx, 2, s.outbox(name, keyed(20, 40)...)); err == nil {
		// It may find its outbox published by the other, which is the truth; it must not publish it.
		t.Log("the dead lane found its outbox published")
	}
	wantValues(t, s.Read(t, name), 0, 40)
	last := s.lane(ctx, t, e, name, true, 2, alive.Cookie())
	publish(ctx, t, last, 3, s.outbox(name, keyed(40, 60)...))
	wantValues(t, s.Read(t, name), 0, 60)
}

func (s Sink) lanes(t *testing.T) {
	name := s.Create(t)
	ctx, e := s.opened(t, name)
	const lanes = 20 // more than there can be partitions for markers
	var all [lanes]router.Lane
	for n := range all {
		all[n] = s.lane(ctx, t, e, fmt.Sprintf("%s/%d", name, n), false, 0, nil)
		publish(ctx, t, all[n], uint64(n+1), s.outbox(name, keyed(n*10, n*10+10)...))
	}
	for n := range all {
		s.lane(ctx, t, e, fmt.Sprintf("%s/%d", name, n), true, uint64(n+1), nil)
		publish(ctx, t, s.lane(ctx, t, e, fmt.Sprintf("%s/%d", name, n), true, uint64(n+1), nil), uint64(n+2), nil)
	}
	wantValues(t, s.Read(t, name), 0, lanes*10)
}

func (s Sink) send(t *testing.T) {
	name := s.Create(t)
	_, e := s.opened(t, name)
	s.sendInOrder(t, e, name)
}

func (s Sink) sendInOrder(t *testing.T, e router.Egress, name string) {
	done := make(chan error, 100)
	for n := range 100 {
		e.Send(bytes.Join(s.outbox(name, keyed(n*10, n*10+10)...), nil), func(err error) { done <- err })
	}
	for range 100 {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	got := s.Read(t, name)
	wantValues(t, got, 0, 1000)
	wantOrder(t, got)
	e.Send(nil, func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Errorf("send of nothing: %v", err)
	}
}
