//go:build wasip1 && !tinygo && !purego

package coroutine

// goroutine returns the address of the calling goroutine's descriptor.
func goroutine() uintptr
