package values

import (
	"testing"

	"github.com/weir-run/weir/internal/testenv/payments"
	"github.com/weir-run/weir/sdk/abi"
)

// Addresses in the memory of an eventGuest.
const (
	eventValue, eventSize = 256, 56
	eventRegion           = 4096 // each for strings, the output and the text
)

// eventGuest has the layout of struct{ID, Merchant, Request string; Cents int64} at address 0.
type eventGuest struct{ Converter }

func newEventGuest() *eventGuest {
	types := []byte{abi.ValueStruct, eventSize, 0, 0, 0, 4}
	for i, name := range []string{"id", "merchant", "request", "cents"} {
		types = append(append(types, byte(1+i/3), byte(i*stringSize), 0, 0, 0, byte(len(name))), name...)
	}
	types = append(types, abi.ValueString, 16, 0, 0, 0, 0, abi.ValueInt, 8, 0, 0, 0, 0)
	g := &eventGuest{Converter{Memory: make([]byte, 4*eventRegion)}}
	g.storeWords(0, 3<<32, 2|uint64(len(types))<<32)
	copy(g.Memory[abi.LayoutHeader+2*abi.PoolSize:], types)
	return g
}

// decode reports whether the host accepts a text. The rest of a longer, earlier text follows it.
func (g *eventGuest) decode(t testing.TB, text []byte) bool {
	g.Fuel, g.short = 1e7, false
	clear(g.Memory[eventValue:][:eventSize])
	g.storeWords(abi.LayoutHeader, eventRegion, 2*eventRegion)
	n, err := g.Decode(0, 3*eventRegion, uint64(copy(g.Memory[3*eventRegion:], text)), eventValue)
	if err != nil {
		t.Fatal(err)
	}
	return n == 0
}

func (g *eventGuest) encode(t testing.TB) []byte {
	n, err := g.Encode(0, 0, eventValue, 2*eventRegion, eventRegion)
	if n < 0 || err != nil {
		t.Fatalf("encode: %d, %v", n, err)
	}
	return g.Memory[2*eventRegion:][:n]
}

// BenchmarkEvent reads 4 of the 9 members of an event, writes them, and reads that text.
func BenchmarkEvent(b *testing.B) {
	g, next := newEventGuest(), payments.JSON()
	var events, messages [512][]byte
	for i := range events {
		if _, events[i] = next(); !g.decode(b, events[i]) {
			b.Fatalf("declined %s", events[i])
		}
		messages[i] = append(messages[i], g.encode(b)...)
	}
	run := func(name string, convert func(i int)) {
		b.Run(name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				g.Fuel = 1e7
				convert(i % len(events))
			}
		})
	}
	run("input", func(i int) { g.decode(b, events[i]) })
	run("encode", func(int) { g.encode(b) })
	run("message", func(i int) { g.decode(b, messages[i]) })
}
