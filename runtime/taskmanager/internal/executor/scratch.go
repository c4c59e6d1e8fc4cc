package executor

import (
	"slices"

	"github.com/weir-run/weir/internal/buffers"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
)

// scratch is an arena for bytes that live until the batches have run. Growing it does not
// invalidate earlier slices.
type scratch []byte

func (c *scratch) keep(b []byte) []byte {
	at := len(*c)
	*c = append(*c, b...)
	return (*c)[at:len(*c):len(*c)]
}

// recycle invalidates all slices and frees an unusually large arena.
func (c *scratch) recycle() {
	buffers.Spoil(*c)
	if *c = (*c)[:0]; cap(*c) > 4*batch.MaxBytes {
		*c = nil
	}
}

// extend appends an uninitialized element, to be written in place.
func extend[T any](list *[]T) *T {
	n := len(*list)
	if n == cap(*list) {
		*list = slices.Grow(*list, 1)
	}
	*list = (*list)[:n+1]
	return &(*list)[n]
}
