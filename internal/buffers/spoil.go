//go:build planted || race

package buffers

// spoil writes over a buffer that is put back, so that the simulation and the race detector find who has kept a view of it.
func spoil(b []byte) {
	b[0] = 0xFF
	for n := 1; n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}
