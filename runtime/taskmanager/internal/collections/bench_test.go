package collections

import (
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/sdk/abi"
)

// epochInserts is the number of measured insertions between two checkpoints.
const epochInserts = 512

// growing is a map with keys of 16 bytes and values of 8.
type growing struct {
	*fixture
	random bool // or ascending
	length uint64
	key    []byte
}

func newGrowing(t testing.TB, backend string, random bool) *growing {
	return &growing{fixture: newFixture(t, newBackend(t, backend), functions.StateSpec{Name: "a", Type: "map[string]bytes"}), random: random}
}

func (g *growing) nth(n uint64) []byte {
	var b [8]byte
	if binary.BigEndian.PutUint64(b[:], n); g.random {
		binary.BigEndian.PutUint64(b[:], functions.Hash(b[:]))
	}
	g.key = hex.AppendEncode(g.key[:0], b[:])
	return g.key
}

// insert adds n keys in full batches, takes a checkpoint and returns its size.
func (g *growing) insert(n int) int {
	for ; n > 0; n -= batch.MaxMessages {
		g.begin(1, "ann")
		for range min(n, batch.MaxMessages) {
			key := g.nth(g.length)
			g.MapSet(0, 0, 0, key, key[:8])
			g.length++
		}
		g.commit(1)
	}
	return g.checkpoint()
}

// refill replaces the map with one of n entries.
func (g *growing) refill(n int) {
	g.begin(1, "ann")
	g.MapDelete(0, 0, abi.MapWhole, nil)
	for g.commit(1); n > 0; n -= 10_000 {
		g.insert(min(n, 10_000))
	}
}

// insertCost returns the time and the checkpoint bytes per insertion, for a map of about 1,000
// entries and for one that grows from size to 1.5 times that. The two take turns.
func insertCost(t testing.TB, backend string, random bool, size int) (nanos, written [2]float64) {
	small, large := newGrowing(t, backend, random), newGrowing(t, backend, random)
	large.refill(size)
	epochs := size / 2 / epochInserts
	for epoch := range epochs {
		small.refill(500 + epoch*37%500)
		for i, g := range []*growing{small, large} {
			start := time.Now()
			written[i] += float64(g.insert(epochInserts)) / float64(epochs*epochInserts)
			nanos[i] += float64(time.Since(start)) / float64(epochs*epochInserts)
		}
	}
	return nanos, written
}

// BenchmarkMapInsert compares insertions into maps of 1,000 and 1,000,000 entries. The goal for both
// ratios is at most 3.
func BenchmarkMapInsert(b *testing.B) {
	for _, backend := range []string{"memory", "disk"} {
		for _, order := range []string{"random", "ascending"} {
			b.Run(backend+"/"+order, func(b *testing.B) {
				var nanos, written [2]float64
				for b.Loop() {
					nanos, written = insertCost(b, backend, order == "random", 1_000_000)
				}
				for unit, cost := range map[string][2]float64{"ns": nanos, "bytes": written} {
					b.ReportMetric(cost[0], unit+"-small")
					b.ReportMetric(cost[1], unit+"-large")
					b.ReportMetric(cost[1]/cost[0], unit+"-ratio")
				}
			})
		}
	}
}

// BenchmarkMapRange reads 10 entries from a random key.
func BenchmarkMapRange(b *testing.B) {
	for _, size := range []int{1000, 1_000_000} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			g, out := newGrowing(b, "memory", true), make([]byte, 10*32)
			g.refill(size)
			for n := uint64(0); b.Loop(); n++ {
				g.begin(1, "ann")
				g.MapNext(0, 0, g.nth(n), false, out)
			}
		})
	}
}

func TestCheckpointBytesPerInsertGrowSlowly(t *testing.T) {
	if _, written := insertCost(t, "memory", true, 60_000); written[1] > 2*written[0] {
		t.Errorf("%.0f bytes for a large map, %.0f for a small one", written[1], written[0])
	}
}

func TestLargeMapNeedsFewRoundTrips(t *testing.T) {
	g := newGrowing(t, "remote", true)
	g.refill(60_000)
	remote := g.state.Backend.(*tasktest.Remote)
	if batches := 60_000 / batch.MaxMessages; remote.Trips > 3*batches {
		t.Errorf("%d round trips for %d batches of insertions", remote.Trips, batches)
	}
	remote.Trips, remote.Reads = 0, 0
	g.begin(1, "ann")
	if n, _ := g.MapNext(0, 0, []byte("8"), false, make([]byte, 32)); n != 32 || remote.Trips > 6 || remote.Reads > 200 {
		t.Errorf("a range read returned %d bytes after %d reads in %d round trips", n, remote.Reads, remote.Trips)
	}
}
