//go:build !linux

package disk

// Discard implements storage. It zeroes the range, but frees no space.
func (f osFile) Discard(at, size int64) {
	_ = writeZeros(f, at, size) // the next write reports a faulty disk
}

// Expect implements storage. It does nothing, so reads are sequential.
func (osFile) Expect(int64, int64) {}
