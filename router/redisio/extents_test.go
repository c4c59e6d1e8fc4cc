//go:build e2e

package redisio

import (
	"context"
	"testing"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/routertest"
)

func TestTheEndOfAStreamIsTrackedWithoutPolls(t *testing.T) {
	s := startServer(t)
	spec := s.create(t, 1)
	in, ended := must(open(routertest.IngressSetup{Ingress: spec, Tasks: 1})), make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() { ended <- in.Run(ctx) }()
	for n := int64(1); n <= 4; n++ { // more batches than the queue takes
		must(s.Command("XADD", spec.Topics[0].Topic, "*", "v", "x"))
		for extents := []router.Extent(nil); len(extents) == 0 || extents[0].Readable != n; extents = in.(router.Measurer).Extents() {
			select {
			case err := <-ended:
				t.Fatalf("the stream has %d entries, but its extent is %+v; error %v", n, extents, err)
			case <-time.After(10 * time.Millisecond):
			}
		}
	}
}

func TestAnEmptyStreamIsCaughtUpBesideAPausedOne(t *testing.T) {
	s := startServer(t)
	spec := s.create(t, 2)
	busy, empty := router.Partition{Ingress: "in", Topic: spec.Topics[0].Topic}, router.Partition{Ingress: "in", Topic: spec.Topics[1].Topic}
	must(s.Command("XADD", busy.Topic, "*", "v", "x"))
	in, ended := must(open(routertest.IngressSetup{Ingress: spec, Tasks: 1})).(*Ingress), make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	pollUntil := func(done func() bool) (records int) {
		for !done() {
			if fetch := in.Poll(1); fetch != nil {
				records += len(fetch.Records)
				continue
			}
			select {
			case err := <-ended:
				t.Fatalf("extents %+v; error %v", in.Extents(), err)
			case <-time.After(10 * time.Millisecond):
			}
		}
		return records
	}
	in.Pause(busy, true)
	go func() { ended <- in.Run(ctx) }()
	records := pollUntil(func() bool { return in.CaughtUp(empty) && in.streams[0].end.Load() == 1 })
	must(s.Command("XADD", busy.Topic, "*", "v", "y"))
	records += pollUntil(func() bool { return in.streams[0].end.Load() == 2 })
	if records > 0 || in.CaughtUp(busy) {
		t.Fatalf("the paused stream delivered %d records, caught up: %v", records, in.CaughtUp(busy))
	}
	in.Pause(busy, false)
	if records := pollUntil(func() bool { return in.CaughtUp(busy) }); records != 2 {
		t.Errorf("the resumed stream delivered %d records, want 2", records)
	}
}
