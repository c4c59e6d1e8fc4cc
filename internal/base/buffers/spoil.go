//go:build planted || race

package buffers

// Spoil writes over a buffer that is put back, so that the simulation and the race detector find who has kept a view of it.
func Spoil(b []byte) {
	copy(b, "\xFF")
	for n := 1; n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}
