package confine

import (
	"os"
	"runtime"
	"strings"
	"time"

	seccomp "github.com/elastic/go-seccomp-bpf"
	"golang.org/x/sys/unix"
)

const (
	// basicCalls serve the Go runtime and open descriptors. The last line is for the C library, in
	// builds with cgo.
	basicCalls = `read readv pread64 recvmsg write writev pwrite64 lseek fstat fcntl close
		ppoll epoll_ctl epoll_pwait
		mmap munmap mprotect madvise
		clone futex sched_yield sched_getaffinity getpid gettid exit exit_group
		tgkill rt_sigaction rt_sigprocmask rt_sigreturn sigaltstack restart_syscall
		nanosleep clock_gettime gettimeofday getrusage getrandom
		brk clock_nanosleep rseq set_robust_list`
	readCalls  = " openat getdents64 getcwd "
	writeCalls = " mkdirat renameat unlinkat fsync"
)

func allowedCalls(p Policy, arch string) []string {
	calls := basicCalls
	if len(p.Read)+len(p.Write) > 0 {
		calls += readCalls + map[string]string{"amd64": "newfstatat", "arm64": "fstatat"}[arch]
	}
	if len(p.Write) > 0 {
		calls += writeCalls
	}
	return strings.Fields(calls)
}

// deniedArguments returns the exceptions to allowedCalls. A call is denied if it meets all
// conditions of any of its lists.
func deniedArguments() map[string][]seccomp.ArgumentConditions {
	const anyOf, noneOf, not = seccomp.BitsSet, seccomp.BitsNotSet, seccomp.NotEqual
	const thread = unix.CLONE_VM | unix.CLONE_FS | unix.CLONE_FILES | unix.CLONE_SIGHAND | unix.CLONE_THREAD |
		unix.CLONE_SYSVSEM | unix.CLONE_SETTLS | unix.CLONE_PARENT_SETTID | unix.CLONE_CHILD_CLEARTID
	arg := func(n uint32, op seccomp.Operation, value uint64) seccomp.Condition {
		return seccomp.Condition{Argument: n, Operation: op, Value: value}
	}
	return map[string][]seccomp.ArgumentConditions{
		"clone":  {{arg(0, noneOf, unix.CLONE_THREAD)}, {arg(0, noneOf, unix.CLONE_FILES)}, {arg(0, anyOf, ^uint64(thread))}},
		"tgkill": {{arg(0, not, uint64(os.Getpid()))}},
		// The other commands take locks, direct SIGIO to a process, or set flags such as O_DIRECT on
		// an open file that other children share.
		"fcntl": {{arg(1, seccomp.GreaterThan, unix.F_GETFL), arg(1, not, unix.F_DUPFD_CLOEXEC)}},
		// Such memory would escape RLIMIT_DATA, or the resident size that the parent sees.
		"mmap":    {{arg(3, anyOf, unix.MAP_SHARED), arg(3, anyOf, unix.MAP_ANONYMOUS)}, {arg(3, anyOf, unix.MAP_HUGETLB|unix.MAP_GROWSDOWN)}},
		"madvise": {{arg(2, not, unix.MADV_DONTNEED), arg(2, not, unix.MADV_FREE), arg(2, not, unix.MADV_HUGEPAGE), arg(2, not, unix.MADV_NOHUGEPAGE), arg(2, not, unix.MADV_DONTDUMP)}},
		// Landlock ignores an open that neither reads nor writes, and truncation before ABI 3.
		"openat": {
			{arg(2, anyOf, unix.O_PATH)},
			{arg(2, anyOf, unix.O_WRONLY), arg(2, anyOf, unix.O_RDWR)},
			{arg(2, anyOf, unix.O_TRUNC), arg(2, noneOf, unix.O_ACCMODE)},
		},
	}
}

// restrictCalls installs the filters, of which the kernel applies the strictest. The caller locks
// its thread.
//
// Each call with conditions has a filter of its own. After a condition fails, the library's code
// would compare the argument, instead of the call's number, with the rest of the same filter.
func restrictCalls(p Policy) error {
	// A timer starts Go's poller. With further pollers, a child could fill the kernel's memory.
	time.AfterFunc(time.Hour, func() {}).Stop()
	for name, lists := range deniedArguments() {
		denied := seccomp.SyscallGroup{Action: seccomp.ActionErrno}
		for _, conditions := range lists {
			denied.NamesWithCondtions = append(denied.NamesWithCondtions, seccomp.NameWithConditions{Name: name, Conditions: conditions})
		}
		if err := loadFilter(seccomp.ActionAllow, denied); err != nil {
			return err
		}
	}
	return loadFilter(seccomp.ActionErrno,
		seccomp.SyscallGroup{Action: seccomp.ActionAllow, Names: allowedCalls(p, runtime.GOARCH)},
		// A filter cannot read the flags of clone3. After ENOSYS, the C library uses clone.
		seccomp.SyscallGroup{Action: seccomp.ActionErrno | seccomp.Action(unix.ENOSYS), Names: []string{"clone3"}})
}

func loadFilter(otherwise seccomp.Action, groups ...seccomp.SyscallGroup) error {
	return seccomp.LoadFilter(seccomp.Filter{NoNewPrivs: true, Flag: seccomp.FilterFlagTSync, Policy: seccomp.Policy{DefaultAction: otherwise, Syscalls: groups}})
}
