// Package scratch has the reusable buffers with which a task avoids allocating per message.
package scratch

import (
	"slices"

	"github.com/weir-run/weir/internal/base/buffers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
)

// Arena holds bytes that live until the batches have run. Growing it does not
// invalidate earlier slices.
type Arena []byte

// Keep returns a copy of b.
func (c *Arena) Keep(b []byte) []byte {
	at := len(*c)
	*c = append(*c, b...)
	return (*c)[at:len(*c):len(*c)]
}

// Recycle invalidates all slices and frees an unusually large arena.
func (c *Arena) Recycle() {
	buffers.Spoil(*c)
	if *c = (*c)[:0]; cap(*c) > 4*batch.MaxBytes {
		*c = nil
	}
}

// Extend appends an uninitialized element, to be written in place.
func Extend[T any](list *[]T) *T {
	n := len(*list)
	if n == cap(*list) {
		*list = slices.Grow(*list, 1)
	}
	*list = (*list)[:n+1]
	return &(*list)[n]
}
