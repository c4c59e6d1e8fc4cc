//go:build race

package pages

// Take takes from the Go heap under the race detector, which does not see other memory.
func Take(size int) ([]byte, error) { return make([]byte, size), nil }

// Return has nothing to do: the garbage collector finds it.
func Return([]byte) error { return nil }

// Discard does nothing, because a part of an object cannot be freed.
func Discard([]byte) {}
