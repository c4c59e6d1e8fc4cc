package values

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

// Addresses in the memory of a stateGuest. The text, the output and each pool have one region.
const (
	statePools   = 11
	stateRuntime = 512
	stateValue   = 640
	region       = 16 << 10
)

// stateGuest has the layout of a state at address 0.
type stateGuest struct{ Converter }

// newStateGuest has a state of type any.
func newStateGuest(t *testing.T) *stateGuest {
	return newGuestOf(t, 10, []uint64{
		abi.ValueAny, 16, 0, 0, 0, 0,
		abi.ValueBool, 1, 0, 0, 0, 0, abi.ValueFloat, 8, 0, 0, 0, 0, abi.ValueString, 16, 0, 0, 0, 0, abi.ValueSlice, 24, 0, 2, 0, 1,
		abi.ValuePointer, 8, 1, 0, 0, 0, abi.ValuePointer, 8, 2, 3, 0, 0, abi.ValuePointer, 8, 3, 4, 0, 0, abi.ValuePointer, 8, 4, 5, 0, 0,
		abi.ValueGoMap, 8, 0, 6, 7, 0,
		abi.LayoutState, stateRuntime,
		0, 99, 5, 6, 7, 8, 9,
		0, 1, 0, 2, 0, 3, 0, 4, 0, 5, 0, 6, 0, 7, 0, 8,
		abi.TypePointerShaped, 9, 3, 32, 16, 8, 9, 10,
	})
}

func newGuestOf(t *testing.T, types uint64, numbers []uint64) *stateGuest {
	var description []byte
	for _, n := range numbers {
		description = binary.AppendUvarint(description, n)
	}
	g := &stateGuest{Converter{Memory: make([]byte, (3+statePools)*region)}}
	g.storeWords(0, abi.FormatGoJSON|types<<32, statePools|uint64(len(description))<<32)
	g.storeWords(stateRuntime, 1, 0x9E3779B9, 0x7F4A7C15, 0x85EBCA6B, stateRuntime)
	copy(g.Memory[abi.LayoutHeader+statePools*abi.PoolSize:], description)
	t.Cleanup(g.Close)
	return g
}

// prepare provides a text and empty pools.
func (g *stateGuest) prepare(text string) {
	g.Fuel, g.short = 1e7, false
	clear(g.Memory[stateValue:])
	copy(g.Memory[region:], text)
	for i := range uint64(statePools) {
		g.storeWords(abi.LayoutHeader+i*abi.PoolSize, (3+i)*region, (4+i)*region, 0)
	}
}

func (g *stateGuest) get(t *testing.T, text string, want int) {
	t.Helper()
	g.prepare(text)
	if n, err := g.Decode(0, region, uint64(len(text)), stateValue); n != want || err != nil {
		t.Fatalf("decode: %d, %v; want %d", n, err, want)
	}
}

// stateTexts returns an array and an object of 40 elements.
func stateTexts() (texts []string) {
	list, object := []any{}, map[string]any{}
	for i := range 40 {
		list = append(list, map[string]any{"a": []any{i, "some text", true}})
		object[fmt.Sprint(10+i)] = list[i]
	}
	for _, v := range []any{list, object} {
		text, _ := json.Marshal(v)
		texts = append(texts, string(text))
	}
	return texts
}

func TestOnlyChangedElementsAreConverted(t *testing.T) {
	for _, text := range stateTexts() {
		g := newStateGuest(t)
		g.get(t, text, 0)
		g.storeWords(6*region+7*8, 0) // the number of element 7
		n, err := g.Encode(0, 0, stateValue, 2*region, region)
		if text = strings.Replace(text, "[7,", "[0,", 1); err != nil || string(g.Memory[2*region:][:n]) != text {
			t.Fatalf("got %s, %v; want %s", g.Memory[2*region:][:n], err, text)
		}
		if g.get(t, text, 0); !slices.Equal(g.cache.runs, []run{{0, 7}, {-1, 1}, {8, 32}}) {
			t.Errorf("decoded in the runs %v", g.cache.runs)
		}
		if fuel := g.layout.recent.memo.images[0].encodeFuel; slices.Index(fuel, 0) != 7 || slices.Contains(fuel[8:], 0) {
			t.Errorf("only element 7 should need encoding: %v", fuel)
		}
	}
}

func TestCachesAreBounded(t *testing.T) {
	const slack = 8 * region
	guests := []*stateGuest{newStateGuest(t), newStateGuest(t)}
	for _, g := range guests {
		for key := range 1000 {
			g.get(t, fmt.Sprintf(`["%015000d"]`, key), 0)
		}
		if own, all := g.cache.bytes.Load(), processBytes.Load(); own > maxCacheBytes || all > maxProcessBytes || all < maxCacheBytes-slack {
			t.Errorf("the cache has %d bytes, and all caches have %d", own, all)
		}
	}
	for _, g := range guests {
		g.Close()
	}
	if left := processBytes.Load(); left != 0 {
		t.Errorf("closed caches still count as %d bytes", left)
	}
}

func TestMalformedTextRequestsNoMemory(t *testing.T) {
	g := newStateGuest(t)
	g.get(t, "{"+strings.Repeat(",", 10_000)+"}", abi.ValueDeclined)
	for i := range uint64(statePools) {
		if need := g.word(abi.LayoutHeader + i*abi.PoolSize + 16); need != 0 {
			t.Errorf("pool %d needs %d bytes", i, need)
		}
	}
}

// However the guest changes its layout, pools and values between calls, each call returns.
func FuzzDamagedState(f *testing.F) {
	for seed := range uint64(600) {
		f.Add(seed)
	}
	texts := stateTexts()
	f.Fuzz(func(t *testing.T, seed uint64) {
		r, g, text := rand.New(rand.NewPCG(seed, 1)), newStateGuest(t), texts[seed%2]
		if seed%4 >= 2 {
			g, text = newFlatGuest(t, seed%2 == 0), flatText(12, seed%2 == 0)
		}
		anywhere := func() uint64 { return r.Uint64N(3+statePools)*region + r.Uint64N(80)*8 }
		damage := func() {
			switch r.IntN(6) {
			case 0:
				g.Memory[r.IntN(400)] = byte(r.IntN(18))
			case 1:
				le.PutUint64(g.Memory[anywhere():], []uint64{anywhere(), r.Uint64() >> r.IntN(64), 1<<64 - 8}[r.IntN(3)])
			case 2:
				le.PutUint64(g.Memory[abi.LayoutHeader+r.IntN(statePools)*abi.PoolSize:], anywhere())
			}
		}
		for range 4 {
			g.prepare(text)
			damage()
			if _, err := g.Decode(0, region, uint64(len(text)), stateValue); err != nil {
				return
			}
			damage()
			n, err := g.Encode(0, []uint64{0, 0, 0, 0, 0, 10, 1<<32 - 1}[r.IntN(7)], stateValue, 2*region, 2000)
			if n > 2000 {
				t.Errorf("%d bytes in a buffer of 2000", n)
			}
			if err != nil {
				return
			}
		}
	})
}
