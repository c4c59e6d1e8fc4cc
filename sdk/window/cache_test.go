package window

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

func TestCacheChangesNoResultsOrState(t *testing.T) {
	for seed := range uint64(120) {
		r := rand.New(rand.NewPCG(seed, 0))
		slide := 1 + r.Int64N(4)
		spec := abi.Windows{Kind: abi.WindowSliding, Size: slide*minCachedSlides + r.Int64N(9), Slide: slide,
			Offset: r.Int64N(slide), Early: r.Int64N(2) * 30, Full: seed%3 == 0, ProcessingTime: seed%5 == 0}
		if !spec.ProcessingTime {
			spec.Lateness = r.Int64N(2) * r.Int64N(20)
		}
		plain, cached := newAddress(t, spec), newAddress(t, spec)
		cached.op.Cache = &Cache{}
		for message := range 60 {
			at, step, copies := max(plain.op.Watermark+r.Int64N(40)-15, 0), r.Int64N(8), 1
			if message == 30 && spec.Full {
				copies = chunkBytes / 16 // enough for a chunk
			}
			if message == 59 {
				step = 1000
			}
			for _, a := range []*address{plain, cached} {
				for range copies {
					a.add(1e17+message, at)
				}
				a.op.Now, a.op.Watermark = a.op.Now+step, a.op.Watermark+step
			}
			if step%2 == 0 { // otherwise the next message overtakes the due timers
				cached.expect(plain.drain()...)
			}
			if !maps.EqualFunc(cached.entries, plain.entries, bytes.Equal) || len(cached.timers) != len(plain.timers) {
				t.Fatalf("%+v: the state or timers differ after message %d", spec, message)
			}
		}
		if c := cached.op.Cache; c.bytes != 0 || len(c.overlaps) != 0 {
			t.Fatalf("%+v leaves %d bytes in the cache: %v", spec, c.bytes, c.overlaps)
		}
	}
}

func TestCacheSavesReadsWithinItsLimit(t *testing.T) {
	a := newAddress(t, abi.Windows{Kind: abi.WindowSliding, Size: 60, Slide: 1})
	c := &Cache{}
	a.op.Cache = c
	a.op.Add(&Pane{Number: 30}, &Update{Count: 1, First: 30, Last: 30, Data: make([]byte, 16<<10)})
	a.flush()
	reads := func(state uint16, key int, end int64) int {
		c.State, c.Key = state, []byte(strconv.Itoa(key))
		a.op.Expire(Timer{ID: end})
		return len(a.op.values)
	}
	for key := range 1000 {
		reads(0, key, 60)
	}
	if c.bytes > maxCacheBytes {
		t.Errorf("the cache has %d bytes", c.bytes)
	}
	if got := [3]int{reads(1, 0, 61), reads(0, 0, 61), reads(0, 999, 61)}; got != [3]int{60, 1, 60} {
		t.Errorf("another state, a cached key and a key over the limit read %v panes, want 60, 1 and 60", got)
	}
}
