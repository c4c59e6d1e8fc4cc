package engine

import (
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

const (
	watchInterval = 50 * time.Millisecond
	maxFiles      = 256
)

// watch ends the process if its parent has died or its temporary files are too large. They may take
// at most half of the free space, because checkpoints may use the same disk.
func watch(p *parent, limit int64) {
	// Both are best effort: a lower limit is fine, and only Linux has the file.
	_ = unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: maxFiles, Max: maxFiles})
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	for range time.Tick(watchInterval) {
		if strconv.Itoa(os.Getppid()) != os.Getenv(sqlquery.ParentVariable) {
			os.Exit(1)
		}
		var disk unix.Statfs_t
		var excess string
		switch used := temporaryBytes(); {
		case used > limit:
			excess = strconv.FormatInt(limit>>20, 10) + " MiB, the server's --sql-disk"
		case unix.Statfs(os.Getenv(sqlquery.DirVariable), &disk) == nil && disk.Blocks > 0 && uint64(used) > disk.Bavail*uint64(disk.Bsize):
			excess = "half of the free space in the server's data directory"
		default:
			continue
		}
		p.send(sqlquery.Message{Error: sqlquery.Errorf(sqlquery.CodeLimit,
			"the query's temporary files exceed %s\nsort and join fewer rows or columns", excess)})
		os.Exit(0)
	}
}

// temporaryBytes returns the size of the files that this process opened. Unlike inherited ones, they
// have close-on-exec set.
func temporaryBytes() (sum int64) {
	for fd := range maxFiles {
		var file unix.Stat_t
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC != 0 && unix.Fstat(fd, &file) == nil {
			sum += file.Size
		}
	}
	return sum
}
