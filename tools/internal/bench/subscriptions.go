package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/sse"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/tools/internal/bench/calls"
	"github.com/weir-run/weir/tools/internal/bench/machine"
)

const (
	// invokeKeys spreads requests over all key groups.
	invokeKeys        = 10_000
	idleSubscriptions = 10_000
	// A round of either load takes about 150 ms, so that both servers see the same drift of the machine.
	idleRoundTime     = 150 * time.Millisecond
	idleRoundMessages = 200_000
)

var liveJob = job{name: "live", parallelism: 1, interval: "auto", guest: "live.wasm"}

// subscriptions compares a server that has idle subscriptions with one that has none, and then
// measures the latency of live updates.
func (b *bench) subscriptions(ctx context.Context) error {
	if err := guest.Build(ctx, filepath.Join(b.dir, liveJob.guest), "./tools/internal/bench/guest/live"); err != nil {
		return err
	}
	var servers [2]*binary.Server
	for i, name := range []string{"unwatched", "watched"} {
		s, err := b.server(ctx, name)
		if err != nil {
			return err
		}
		defer b.end(s)
		if err := b.deploy(ctx, s, liveJob); err != nil {
			return err
		}
		servers[i] = s
	}
	if err := b.idleSubscriptions(ctx, servers); err != nil {
		return err
	}
	return errors.Join(
		b.updateLatency(ctx, servers[0], 1, 1, "<= 1.5"),
		b.updateLatency(ctx, servers[0], 16, 1, "<= 1.5"),
		b.updateLatency(ctx, servers[0], 1, 100, ""))
}

func subscribeTo(ctx context.Context, s *binary.Server, key string) (*sse.Stream, error) {
	stream, err := sse.Open(ctx, http.DefaultClient, s.DataPlane+liveJob.path("hit", key)+"/get")
	if err == nil {
		_, err = stream.Value()
	}
	return stream, err
}

// updateLatency increments one key in a closed loop. Both latencies start when a write is sent. An
// update has arrived when the subscriber has its count or a higher one.
func (b *bench) updateLatency(ctx context.Context, s *binary.Server, writers, subscribers int, target string) error {
	key, each := fmt.Sprintf("w%d-s%d", writers, subscribers), 50*b.seconds
	total := writers * each
	sent, writes, arrived := make([]time.Time, total), make([]float64, total), make([]time.Time, total*subscribers)
	group, ctx := errgroup.WithContext(ctx)
	for times := range slices.Chunk(arrived, total) {
		stream, err := subscribeTo(ctx, s, key)
		if err != nil {
			return err
		}
		defer stream.Close()
		group.Go(func() error { return timeCounts(stream, times) })
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: writers}}
	defer client.CloseIdleConnections()
	for range writers {
		group.Go(func() error {
			for range each {
				began := time.Now()
				reply, err := calls.Post(ctx, client, s.DataPlane+liveJob.path("hit", key), "1")
				n, _ := strconv.Atoi(reply)
				if err != nil || n < 1 || n > total {
					return errors.Join(err, fmt.Errorf("a write returned %q", reply))
				}
				sent[n-1], writes[n-1] = began, 1000*time.Since(began).Seconds()
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	updates := make([]float64, len(arrived))
	for i, at := range arrived {
		updates[i] = 1000 * at.Sub(sent[i%total]).Seconds()
	}
	slices.Sort(writes)
	slices.Sort(updates)
	write, update := writes[len(writes)*99/100], updates[len(updates)*99/100]
	name := fmt.Sprintf("subscriptions: %d writing, %d subscribed, ", writers, subscribers)
	b.add(name+"p99 of writes", write, "ms", "")
	b.add(name+"p99 of updates", update, "ms", "")
	b.add(name+"ratio", update/write, "", target)
	return nil
}

// timeCounts records when a stream reaches each count from 1.
func timeCounts(stream *sse.Stream, times []time.Time) error {
	for seen := 0; seen < len(times); {
		e, err := stream.Value()
		n, _ := strconv.Atoi(e.Data)
		if err != nil || n <= seen || n > len(times) {
			return errors.Join(err, fmt.Errorf("a subscriber got %q after %d", e.Data, seen))
		}
		for now := time.Now(); seen < n; seen++ {
			times[seen] = now
		}
	}
	return nil
}

// idleSubscriptions opens connections to the second server, each for its own key of the busy function.
func (b *bench) idleSubscriptions(ctx context.Context, servers [2]*binary.Server) error {
	ctx, closeAll := context.WithCancel(ctx)
	defer closeAll()
	streams := make([]*sse.Stream, idleSubscriptions)
	for i := range streams {
		var err error
		if streams[i], err = subscribeTo(ctx, servers[1], fmt.Sprint("idle", i)); err != nil {
			return fmt.Errorf("subscription %d (check ulimit -Hn): %w", i, err)
		}
	}
	var loads [2]*calls.Load
	for i, s := range servers {
		loads[i] = calls.New("busy", 64, invokeKeys, func(key string) string { return s.DataPlane + liveJob.path("hit", key) })
		defer loads[i].Close()
	}
	err := b.idleCost("HTTP requests", servers, func(i int) (int, error) {
		done, err := loads[i].Run(ctx, idleRoundTime)
		return len(done), err
	})
	if err = errors.Join(err, loads[0].Verify(ctx), loads[1].Verify(ctx)); err != nil {
		return err
	}
	if err := b.idleCost("messages", servers, func(i int) (int, error) { return idleRoundMessages, feedCounters(ctx, servers[i]) }); err != nil {
		return err
	}
	for i := 0; i < len(streams); i += 100 { // they must still work
		if err := post(ctx, http.DefaultClient, servers[1].DataPlane+liveJob.path("hit", fmt.Sprint("idle", i)), "1"); err != nil {
			return err
		}
		if err := timeCounts(streams[i], make([]time.Time, 1)); err != nil {
			return err
		}
	}
	return nil
}

// feedCounters runs one round of messages between functions. It polls for the end, because a
// subscription would make the first server watch its writes too.
func feedCounters(ctx context.Context, s *binary.Server) error {
	key := fmt.Sprint("round", time.Now().UnixNano())
	err := post(ctx, http.DefaultClient, s.DataPlane+liveJob.path("feed", key), strconv.Itoa(idleRoundMessages))
	for done := ""; err == nil && done != "1"; {
		pause(ctx, idleRoundTime/10)
		done, err = calls.Post(ctx, http.DefaultClient, s.DataPlane+liveJob.path("hit", key)+"/get", "")
	}
	return err
}

// idleCost gives both servers work in turns, for one period of heartbeats. It counts all of their CPU
// time, including the heartbeats that fall into the other's turn.
func (b *bench) idleCost(unit string, servers [2]*binary.Server, work func(server int) (int, error)) error {
	usage := func() ([2]machine.Usage, error) {
		unwatched, err := machine.Used(servers[0].PID())
		watched, other := machine.Used(servers[1].PID())
		return [2]machine.Usage{unwatched, watched}, errors.Join(err, other)
	}
	before, err := usage()
	var done [2]float64
	for round, began := 0, time.Now(); err == nil && (round%4 != 0 || time.Since(began) < router.WatchWait); round++ {
		i, n := (round+1)/2%2, 0
		n, err = work(i)
		done[i] += float64(n)
	}
	after, other := usage()
	if err = errors.Join(err, other); err != nil {
		return err
	}
	perCPU := func(i int) float64 { return done[i] / (after[i].CPU - before[i].CPU) }
	name := fmt.Sprintf("subscriptions: %d idle, %s, ", idleSubscriptions, unit)
	b.add(name+"per CPU-second without them", perCPU(0), "1/s", "")
	b.add(name+"loss", 100*(1-perCPU(1)/perCPU(0)), "%", "<= 5")
	b.add(name+"resident memory of each", (after[1].Resident-after[0].Resident)/idleSubscriptions/1000, "KB", "<= 40")
	return nil
}
