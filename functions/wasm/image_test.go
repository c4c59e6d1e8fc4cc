package wasm

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestAPackedImageRestoresItsMemory(t *testing.T) {
	random, most := rand.New(rand.NewPCG(1, 2)), 0
	for pages := range 50 {
		memory := make([]byte, pages*wasmPage)
		for range random.IntN(pages + 1) {
			memory[random.IntN(len(memory))] = 1
		}
		extents, data := pack(memory)
		restored := make([]byte, len(memory))
		noError(t, (&image{extents: extents, data: data}).restore(restored))
		if !bytes.Equal(restored, memory) {
			t.Fatalf("%d pages differ with the extents %v", pages, extents)
		}
		most = max(most, len(extents))
	}
	if most != maxExtents {
		t.Errorf("images had up to %d extents, want %d", most, maxExtents)
	}
}
