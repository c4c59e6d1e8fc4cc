//go:build !tinygo

package hostjson

import (
	"unsafe"
	"weak"
)

// A decoded value that the program keeps pins its chunks, and all chunks that their other values
// point to. This file estimates the pinned memory from a sample of chunks, and makes the codecs
// that cause it share less for as long as it is above a limit.

// sharing says which decoded data is allocated together.
type sharing uint8

const (
	acrossValues sharing = iota
	withinValue          // each value has chunks of its own
	minimal              // as withinValue, but encoding/json decodes untyped parts
)

const (
	// maxPinned applies to shared and unshared chunks separately. It is above maxRetained, so a
	// single kept value does not slow its Codec for long.
	maxPinned = 3 << 20
	// samplePeriod is the mean number of allocated bytes between samples.
	samplePeriod = 256 << 10
	// maxTrust limits Codec.trust, so that it follows a change of behavior.
	maxTrust = 32
	// maxSlowText is what encoding/json can decode with the default fuel.
	maxSlowText = 128 << 10
)

type sample struct {
	codec *Codec
	chunk weak.Pointer[byte]
	// marker is garbage from the time when the chunk was abandoned. A chunk that outlives it is pinned.
	marker         weak.Pointer[byte]
	bytes          uint64 // that the sample stands for
	shared, pinned bool
}

var (
	samples     []sample
	untilSample int64  = samplePeriod
	jitter      uint32 // keeps samples out of step with the order of pools
	crowded     bool   // some Codec has minimal sharing, and json.Unmarshal is not redirected
)

// watch is called for each new chunk.
func (c *Codec) watch(ch *chunk) {
	var bytes uint64
	for untilSample -= int64(ch.size); untilSample < 0; bytes += samplePeriod {
		jitter += 0x9E3779B9
		untilSample += samplePeriod/2 + int64(jitter)*samplePeriod>>32
	}
	if bytes > 0 {
		samples = append(samples, sample{codec: c, chunk: weak.Make((*byte)(ch.base)), bytes: bytes, shared: c.sharing == acrossValues})
	}
}

// freed reports whether the target of w has been swept. It reads the runtime's handle, because
// Value would keep the target alive if the garbage collector is marking.
func freed(w weak.Pointer[byte]) bool {
	return **(**uintptr)(unsafe.Pointer(&w)) == 0
}

// updateSamples removes the samples that were freed, and finds those that are pinned.
func updateSamples() {
	// Few objects have this size, so allocating one sweeps the earlier markers.
	marker := weak.Make(&new([704]byte)[0])
	live := samples[:0]
	for _, s := range samples {
		trust := 0
		switch {
		case freed(s.chunk):
			trust = 1
		case s.marker == weak.Pointer[byte]{}:
			s.marker = marker
		case !s.pinned && freed(s.marker) && s.chunk.Value() != nil:
			s.pinned, trust = true, -maxTrust/4
		}
		s.codec.trust = min(max(s.codec.trust+trust, -maxTrust), maxTrust)
		if trust <= 0 {
			live = append(live, s)
		}
	}
	samples = live
}

// suspect reports whether a chunk is pinned or likely to be. Waiting for proof would let
// the heap double once more.
func (s *sample) suspect() bool { return s.pinned || s.codec.trust < 0 }

// limitPinned sets the sharing of all codecs. Their chunks have just been abandoned.
func limitPinned() {
	updateSamples()
	var total, unshared uint64
	for _, s := range samples {
		if s.suspect() {
			if total += s.bytes; !s.shared {
				unshared += s.bytes
			}
		}
	}
	for _, c := range allCodecs {
		c.sharing = acrossValues
	}
	crowded = unshared > maxPinned
	for _, s := range samples {
		switch {
		case s.suspect() && !s.shared && crowded:
			s.codec.sharing = minimal
		case s.suspect() && total > maxPinned:
			s.codec.sharing = max(s.codec.sharing, withinValue)
		}
	}
}

// avoidHost reports whether encoding/json should decode a text while memory is crowded.
func avoidHost(text []byte) bool {
	retained += uint64(len(text)) // so that limitPinned still runs
	return len(text) <= maxSlowText
}

// typedOnly returns a Codec for the same type that leaves untyped parts to encoding/json. It is c if
// there are none, and nil if there is nothing else.
func (c *Codec) typedOnly() *Codec {
	if !c.untyped {
		return c
	}
	if c.typed == nil {
		d := (&describer{typedOnly: true}).describe(c.nodes[0].typ)
		c.typed = &described{describer: d, codec: newCodec(d, 0)}
	}
	return c.typed.codec
}
