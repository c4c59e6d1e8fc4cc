//go:build e2e

package live

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/testenv/guest"
	"github.com/weir-run/weir/internal/testenv/sse"
)

const document = `{kind: weir.v1/job, spec: {name: live, parallelism: 2}}
---
{kind: weir.v1/module, spec: {file: live.wasm}}
`

const pollInterval = 20 * time.Millisecond

func check(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// startCluster returns a JobManager and two TaskManagers.
func startCluster(t *testing.T) []*binary.Server {
	dir := t.TempDir()
	check(t, guest.Build(t.Context(), filepath.Join(dir, "live.wasm"), "../../bench/guest/live"))
	check(t, os.WriteFile(filepath.Join(dir, "module.yaml"), []byte(document), 0o600))
	weir, err := binary.Find()
	check(t, err)
	c, err := binary.StartCluster(t.Context(), binary.ClusterConfig{Path: weir, Dir: t.TempDir(), TaskManagers: 2, Slots: 1})
	check(t, err)
	t.Cleanup(func() { c.Close() })
	check(t, c.JobManagers[0].Deploy(t.Context(), dir, "live"))
	return c.Servers()
}

// counter is a key that is incremented and followed through every server.
type counter struct {
	t       *testing.T
	urls    []string
	written atomic.Int64    // the last reply
	seen    [3]atomic.Int64 // by subscriber
}

// write never repeats a failed request. So if a subscriber has seen a count that a crash rolled back,
// the next reply is not above it.
func (c *counter) write(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		before := max(c.seen[0].Load(), c.seen[1].Load(), c.seen[2].Load())
		request, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.urls[i%len(c.urls)], strings.NewReader("1"))
		var body []byte
		if response, err := http.DefaultClient.Do(request); err == nil {
			body, _ = io.ReadAll(response.Body)
			response.Body.Close()
		}
		if n, err := strconv.ParseInt(string(body), 10, 64); err != nil {
			time.Sleep(pollInterval)
		} else if c.written.Store(n); n <= before {
			c.t.Errorf("%s: a subscriber saw %d, and a later write returned %d", c.urls[0], before, n)
		}
	}
}

// follow moves to the next server whenever its stream ends.
func (c *counter) follow(ctx context.Context, subscriber int) {
	last, lastID := int64(-1), ""
	for i := subscriber; ctx.Err() == nil; i++ {
		stream, err := sse.Open(ctx, http.DefaultClient, c.urls[i%len(c.urls)]+"/get", "Last-Event-ID", lastID)
		if err != nil {
			time.Sleep(pollInterval)
			continue
		}
		e, err := stream.Value()
		for ; err == nil; e, err = stream.Value() {
			n, _ := strconv.ParseInt(e.Data, 10, 64)
			if n <= last {
				c.t.Errorf("%s: got %q after %d", c.urls[0], e.Data, last)
			}
			last, lastID = n, e.ID
			c.seen[subscriber].Store(n)
		}
		if stream.Close(); e.Name != "" && !strings.Contains(e.Data, `"status":503`) {
			c.t.Errorf("a client would not reconnect after %v", err)
		}
	}
}

// awaitProgress waits until every subscriber has seen writes that were not yet made.
func (c *counter) awaitProgress(ctx context.Context) {
	goal := c.written.Load() + 20
	for i := range c.seen {
		for ; c.seen[i].Load() < goal; time.Sleep(pollInterval) {
			if ctx.Err() != nil {
				c.t.Fatalf("subscriber %d of %s is at %d of %d", i, c.urls[0], c.seen[i].Load(), c.written.Load())
			}
		}
	}
}

func TestSubscriptionsSurviveKills(t *testing.T) {
	servers := startCluster(t)
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	counters := make([]counter, 8)
	for key := range counters {
		c := &counters[key]
		c.t = t
		for _, base := range []string{servers[0].URL, servers[1].DataPlane, servers[2].DataPlane} {
			c.urls = append(c.urls, fmt.Sprint(base, "/in/bench/hit/", key))
		}
		clients.Go(func() { c.write(ctx) })
		for i := range c.seen {
			clients.Go(func() { c.follow(ctx, i) })
		}
	}
	progress := func() {
		for i := range counters {
			counters[i].awaitProgress(ctx)
		}
	}
	progress()
	for _, victim := range []int{1, 0, 2} {
		check(t, servers[victim].Kill())
		check(t, servers[victim].Restart(ctx))
		progress()
	}
	_, err := servers[0].Command(ctx, t.TempDir(), "scale", "live", "--parallelism", "1")
	check(t, err)
	progress()
}
