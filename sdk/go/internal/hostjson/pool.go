//go:build !tinygo

package hostjson

import (
	"reflect"
	"unsafe"

	"github.com/weir-run/weir/sdk/abi"
)

const (
	// A pool's chunks double from minChunk to maxChunk bytes, or to maxLargeChunk for large values.
	// A refill may repeat one conversion.
	minChunk      = 512
	maxChunk      = 32 << 10
	maxLargeChunk = 128 << 10
	// maxRetained is how many bytes are allocated before the current chunks are abandoned.
	maxRetained = 2 << 20
)

// pool is the part of a chunk that is still free, and how much the last call needed.
type pool struct{ next, end, need uint64 }

type chunk struct {
	element, slice reflect.Type
	base           unsafe.Pointer
	size           uint64
}

var (
	allCodecs []*Codec
	retained  uint64 // bytes of chunks allocated since abandon
)

func (ch *chunk) sliceType() reflect.Type {
	if ch.slice == nil {
		ch.slice = reflect.SliceOf(ch.element)
	}
	return ch.slice
}

// begin gives the host room for patches. It has none in calls of Direct, because a patch must never
// point into a stack.
func (c *Codec) begin() {
	ch := &c.chunks[abi.PoolPatches]
	c.pools[abi.PoolPatches].end = uint64(uintptr(ch.base)) + ch.size
}

// end undoes begin.
func (c *Codec) end() {
	p := &c.pools[abi.PoolPatches]
	p.end = p.next
}

// refill replaces those of n chunks that have too little left for a repeat of the last call.
// If exact is set, new chunks have no room for further values.
func (c *Codec) refill(first, n int, exact bool) {
	if retained > maxRetained {
		abandon()
	}
	for i := first; i < first+n; i++ {
		if p := &c.pools[i]; p.need > p.end-p.next {
			ch := &c.chunks[i]
			element := uint64(ch.element.Size())
			length := max(p.need+p.need/16, min(2*ch.size, max(maxChunk, 32*p.need), maxLargeChunk), minChunk) / element
			if exact && i != abi.PoolPatches {
				length = (p.need + element - 1) / element
			}
			ch.base, ch.size = reflect.MakeSlice(ch.sliceType(), int(length), int(length)).UnsafePointer(), length*element
			p.next = uint64(uintptr(ch.base))
			p.end, retained = p.next+ch.size, retained+ch.size
			if i != abi.PoolPatches {
				c.watch(ch)
			}
			if ch.element == reflect.TypeFor[mapHeader]() {
				reseed()
			}
		}
	}
}

// detach leaves the chunks to the value that was just decoded.
func (c *Codec) detach() {
	for i := range c.pools {
		if i != abi.PoolPatches {
			c.pools[i], c.chunks[i].base, c.chunks[i].size = pool{}, nil, 0
		}
	}
}

// BeginBatch abandons the chunks early, while no handler can link new values to old ones.
func BeginBatch() {
	if retained > maxRetained/2 {
		abandon()
	}
}

// abandon drops all chunks of elements. A chunk keeps alive what its dead values point to, so one
// that fills slowly, or two that point to each other's predecessors, would retain unlimited memory.
func abandon() {
	retained = 0
	for _, c := range allCodecs {
		for i := abi.PoolPatches + 1; i < len(c.pools); i++ {
			if p, ch := &c.pools[i], &c.chunks[i]; ch.base != nil {
				used := ch.size - (p.end - p.next)
				p.next, p.end, ch.base, ch.size = 0, 0, nil, max(used*2/3, ch.size/4)
			}
		}
	}
	limitPinned()
}
