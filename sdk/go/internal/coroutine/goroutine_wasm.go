//go:build wasip1 && !tinygo && !purego && !go1.28

package coroutine

// goroutine returns the address of the calling goroutine's descriptor.
func goroutine() uintptr
