package checkpoint

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// setDirect makes writes of a file pass the page cache by, or go through it again.
func setDirect(f *os.File, on bool) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		flags, err := unix.FcntlInt(fd, unix.F_GETFL, 0)
		if err != nil {
			failed = err
			return
		}
		flags &^= unix.O_DIRECT
		if on {
			flags |= unix.O_DIRECT
		}
		_, failed = unix.FcntlInt(fd, unix.F_SETFL, flags)
	})
	if err != nil {
		return err
	}
	return failed
}

// openDirect opens a file again, also one that has lost its name, for reads that pass the page cache by.
func openDirect(f *os.File) (*os.File, error) {
	return os.OpenFile("/proc/self/fd/"+strconv.Itoa(int(f.Fd())), os.O_RDONLY|unix.O_DIRECT, 0)
}

// cached says that the page cache has most of n bytes of a file. A kernel older than 6.5 does not tell (cachestat(2)).
func cached(f *os.File, at int64, n int) bool {
	var stat unix.Cachestat_t
	err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(at), Len: uint64(n)}, &stat, 0)
	return err == nil && int(stat.Cache)*os.Getpagesize() > n/2
}
