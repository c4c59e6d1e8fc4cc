//go:build !planted && !race

package buffers

// spoil does nothing but in builds that look for bugs.
func spoil([]byte) {}
