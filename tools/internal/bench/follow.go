package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/sse"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

var followJob = job{name: "follow", parallelism: 1, interval: "auto", guest: "follow.wasm"}

// followCost describes one followed list. The latencies are p99 in milliseconds.
type followCost struct{ cpu, bytes, write, arrival float64 }

// followLists compares a followed list with one that is 10 times as long: 16,000 items by default.
func (b *bench) followLists(ctx context.Context) error {
	if err := guest.Build(ctx, filepath.Join(b.dir, followJob.guest), "./tools/internal/bench/guest/follow"); err != nil {
		return err
	}
	s, err := b.server(ctx, followJob.name)
	if err != nil {
		return err
	}
	defer b.end(s)
	if err := b.deploy(ctx, s, followJob); err != nil {
		return err
	}
	n := 1600 * b.seconds / 30
	var costs [3]followCost
	for i, items := range []int{n / 2, n, 10 * n} { // the first one warms the server up
		if costs[i], err = followList(ctx, s, items); err != nil {
			return err
		}
	}
	short, long, name := costs[1], costs[2], fmt.Sprintf("follow: %d items, ", 10*n)
	b.add(name+"CPU relative to a tenth of them", long.cpu/short.cpu, "", "<= 12")
	b.add(name+"bytes relative to a tenth of them", long.bytes/short.bytes, "", "<= 12")
	b.add(name+"p99 of writes", long.write, "ms", "")
	b.add(name+"p99 of arrivals relative to writes", long.arrival/long.write, "", "<= 2")
	return nil
}

func listItem(i int) string { return fmt.Sprintf("t%05d", i) }

// followList appends n items in a closed loop, so that each has its own checkpoint and event.
func followList(ctx context.Context, s *binary.Server, n int) (cost followCost, err error) {
	url := s.DataPlane + followJob.path("answer", fmt.Sprint(n))
	group, ctx := errgroup.WithContext(ctx)
	stream, err := sse.Open(ctx, http.DefaultClient, url+"/tokens")
	if err != nil {
		return cost, err
	}
	defer stream.Close()
	sent, arrived, writes, arrivals := make([]time.Time, n), make([]time.Time, n), make([]float64, n), make([]float64, n)
	before, err := machine.Used(s.PID())
	group.Go(func() (err error) {
		cost.bytes, err = timeItems(stream, arrived)
		return err
	})
	group.Go(func() (err error) {
		for i := 0; i < n && err == nil; i++ {
			sent[i] = time.Now()
			err = post(ctx, http.DefaultClient, url, listItem(i))
			writes[i] = 1000 * time.Since(sent[i]).Seconds()
		}
		return err
	})
	if err = errors.Join(err, group.Wait()); err != nil {
		return cost, err
	}
	after, err := machine.Used(s.PID())
	for i := range n {
		arrivals[i] = 1000 * arrived[i].Sub(sent[i]).Seconds()
	}
	slices.Sort(writes)
	slices.Sort(arrivals)
	cost.cpu, cost.write, cost.arrival = after.CPU-before.CPU, writes[n*99/100], arrivals[n*99/100]
	return cost, err
}

// timeItems records when each item arrives, and returns the bytes of the events' IDs and data.
func timeItems(stream *sse.Stream, times []time.Time) (bytes float64, err error) {
	for seen := 0; seen < len(times); {
		var update struct{ Items []string }
		e, err := stream.Next()
		if e.Name == ":" { // a heartbeat
			continue
		}
		if err != nil || e.Name != "items" || json.Unmarshal([]byte(e.Data), &update) != nil {
			return 0, errors.Join(err, fmt.Errorf("a follower got the event %q: %s", e.Name, e.Data))
		}
		bytes += float64(len(e.ID) + len(e.Data))
		for _, item := range update.Items {
			if item != listItem(seen) {
				return 0, fmt.Errorf("a follower got %q as item %d", item, seen)
			}
			times[seen], seen = time.Now(), seen+1
		}
	}
	return bytes, nil
}
