//go:build !planted && !race

package buffers

// Spoil writes over memory that nobody is to look at any more, in builds that look for bugs; in this one it does nothing.
func Spoil([]byte) {}
