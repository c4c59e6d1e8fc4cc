package wasm

import (
	"bytes"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
)

// entropy is the source of an instance's random bytes.
//
// Each batch gets a ChaCha8 stream keyed by the engine's secret, the batch time and the batch seed.
// Guests can see the time and the seed, so it is the secret that makes the stream unpredictable.
//
// A memory image would give every instance the same generator state. Two measures prevent that:
//
//   - The Go runtime's generators are located during the trial run and overwritten before an
//     instance's first call.
//   - Generators and IDs that package initialisers create cannot be located. A module that may have
//     any runs its initialisers in each instance (see mayHoldRandomState).
type entropy struct {
	secret [32]byte // zero in the trial run, so that images are reproducible
	millis int64
	seed   uint64
	keyed  bool // stream belongs to millis and seed; most batches never need it
	stream rand.ChaCha8
	reads  int // calls of random_get

	// pinned makes the first read a constant. Language runtimes seed their hash maps from it.
	pinned bool
	// stale holds the addresses of Go runtime generators that still need a new seed.
	stale []uint32
}

func (e *entropy) reset(millis int64, seed uint64) { e.millis, e.seed, e.keyed = millis, seed, false }

func (e *entropy) fill(b []byte) {
	if !e.keyed {
		var material [48]byte
		copy(material[:], e.secret[:])
		le.PutUint64(material[32:], uint64(e.millis))
		le.PutUint64(material[40:], e.seed)
		e.stream.Seed(sha256.Sum256(material[:]))
		e.keyed = true
	}
	_, _ = e.stream.Read(b) // never fails
}

// randomBytes implements WASI's random_get.
func (i *Instance) randomBytes(stack []uint64) {
	n := uint32(stack[1])
	i.charge(int64(n))
	b, ok := i.memory.Read(uint32(stack[0]), n)
	answer(stack, ok)
	source := &i.random
	if source.reads++; source.pinned && source.reads == 1 {
		source = &entropy{}
	}
	source.fill(b)
}

// Layout of the Go runtime's generator (internal/chacha8rand.State): buffered output, the seed, and
// then three uint32: the read position, the number of buffered words and the block counter.
const (
	generatorSeed    = 256
	generatorSeedEnd = generatorSeed + 32
	generatorWords   = generatorSeedEnd + 4
	generatorSize    = generatorSeedEnd + 12

	// runtimeGenerators is the number to expect: a global one and one for the only thread.
	runtimeGenerators = 2
)

// findGenerators returns the addresses of newly seeded Go runtime generators. It recognises one by
// recomputing its output from its seed, so it needs no symbols. It must run before package
// initialisers, because a generator to which the user gave a fixed seed looks the same.
func findGenerators(memory []byte) (found []uint32) {
	for at := 0; at+generatorSize <= len(memory) && len(found) < runtimeGenerators; at += 8 {
		state := memory[at:]
		if le.Uint32(state[generatorWords:]) == generatorSeed/8 &&
			le.Uint64(state) == rand.NewChaCha8([32]byte(state[generatorSeed:])).Uint64() {
			found = append(found, uint32(at))
		}
	}
	return found
}

// reseed replaces the seed and the buffered output of the Go runtime's generators.
func (i *Instance) reseed() {
	// Invert the time to get a stream that shares no bytes with that of random_get.
	source := entropy{secret: i.random.secret, millis: ^i.random.millis, seed: i.random.seed}
	for _, at := range i.random.stale {
		if state, ok := i.memory.Read(at, generatorSeedEnd); ok {
			source.fill(state)
		}
	}
	i.random.stale = nil
}

// mayHoldRandomState reports whether the initialisers of a Go guest, which have run in i, may have
// stored a random value. Function names are in a Go module's data even if it is stripped.
func (m *module) mayHoldRandomState(i *Instance) bool {
	links := func(name string) bool {
		return slices.ContainsFunc(m.segments, func(s segment) bool { return bytes.Contains(s.data, []byte(name)) })
	}
	return i.random.reads > 1 || // crypto/rand; the first read is the runtime's
		links("runtimeSource") || // the top-level functions of math/rand and math/rand/v2
		i.clock.wallRead && (links("math/rand.") || links("math/rand/v2.")) // a generator seeded with the time
}
