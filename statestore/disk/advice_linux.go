package disk

import "golang.org/x/sys/unix"

// Discard implements storage.
func (f osFile) Discard(at, size int64) {
	f.control(func(fd int) {
		if unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, size) != nil {
			_ = writeZeros(f, at, size) // the next write reports a faulty disk
		}
	})
}

// Expect implements storage. It returns at once.
func (f osFile) Expect(at, size int64) {
	f.control(func(fd int) { _ = unix.Fadvise(fd, at, size, unix.FADV_WILLNEED) })
}

// control calls do with the file descriptor, which stays open during the call.
func (f osFile) control(do func(fd int)) {
	if c, err := f.SyscallConn(); err == nil {
		_ = c.Control(func(fd uintptr) { do(int(fd)) })
	}
}
