package redis

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// Unwritten changes survive floods of evictions, and every cached entry keeps its value.
func TestTheCacheAgreesWithAMap(t *testing.T) {
	const limit, flood = 50 * itemBytes, 8 * chunkItems
	random, c := rand.New(rand.NewPCG(1, 2)), newCache(limit, 2, 4)
	name := func(e *statestore.Entry) string { return fmt.Sprint(e.Group, e.State, string(e.Key)) }
	want := map[string]string{}
	for seal := uint64(1); seal <= 20; seal++ {
		pinned, views := map[string]string{}, map[string][]byte{}
		for range []int{flood, 20}[seal%2] {
			e := statestore.Entry{
				Group: 2 + functions.KeyGroup(random.IntN(2)), State: uint16(random.IntN(2)), Key: fmt.Append(nil, "k", random.IntN(flood)),
				Value: []byte(strings.Repeat(string(rune('a'+random.IntN(26))), random.IntN(2*inlineBytes))), Present: true,
			}
			it := c.find(&e)
			if it == nil {
				it = c.add(&statestore.Entry{Group: e.Group, State: e.State, Key: e.Key})
			}
			c.set(it, &e, seal)
			want[name(&e)], pinned[name(&e)], views[name(&e)] = string(e.Value), string(e.Value), c.view(it)
			c.trim(seal-1, 1)
		}
		c.pack()
		bytes, missing := int64(0), maps.Clone(pinned)
		for it := range c.all {
			e := it.entry()
			if c.find(&e) != it || string(e.Value) != want[name(&e)] {
				t.Fatalf("seal %d: %s is %q, or is not found; want %q", seal, name(&e), e.Value, want[name(&e)])
			}
			bytes += it.size()
			delete(missing, name(&e))
		}
		if len(missing) > 0 || bytes != c.bytes || seal%2 == 1 && (bytes > limit || len(c.chunks) > 1) {
			t.Fatalf("seal %d: %d are gone; %d bytes in %d chunks, counted as %d", seal, len(missing), bytes, len(c.chunks), c.bytes)
		}
		for range 2 * flood { // new items reuse their slots
			c.add(&statestore.Entry{Group: 2, State: 9, Key: fmt.Append(nil, random.Uint64()), Value: []byte("?")})
			c.trim(seal, 1)
		}
		for key, view := range views {
			if string(view) != pinned[key] {
				t.Fatalf("seal %d: what was read of %s has become %q", seal, key, view)
			}
		}
		for it := range c.all {
			e := it.entry()
			want[name(&e)] = string(e.Value)
		}
	}
}
