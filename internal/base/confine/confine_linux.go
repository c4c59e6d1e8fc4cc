package confine

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"

	seccomp "github.com/elastic/go-seccomp-bpf"
	"github.com/landlock-lsm/go-landlock/landlock"
	ll "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
)

// landlockABI is the version of the rules in restrictPaths. A newer kernel enforces no more.
const landlockABI = 6

var probe = sync.OnceValues(func() (Protections, error) {
	version, err := checkKernel()
	if err != nil {
		return Protections{}, err
	}
	// This path cannot exist, so ENOTDIR means that every step before exec has succeeded.
	_, err = syscall.ForkExec(os.DevNull+"/probe", nil, &syscall.ProcAttr{Sys: attributes(true)})
	return Protections{Landlock: min(version, landlockABI), Namespaces: errors.Is(err, unix.ENOTDIR)}, nil
})

// checkKernel returns the Landlock ABI version, or an error if a required protection is missing.
func checkKernel() (int, error) {
	if runtime.GOARCH != "amd64" && runtime.GOARCH != "arm64" {
		return 0, errors.New("confinement needs amd64 or arm64")
	}
	if !seccomp.Supported() {
		return 0, errors.New("the kernel or the container runtime does not offer seccomp")
	}
	version, err := ll.LandlockGetABIVersion()
	if err != nil {
		return 0, fmt.Errorf("the kernel or the container runtime does not offer Landlock, which needs Linux 5.13 with landlock in its lsm= list: %w", err)
	}
	return version, nil
}

func attributes(namespaces bool) *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if !namespaces {
		return a
	}
	// There is no PID namespace, because in a build with cgo the Landlock library looks for its
	// threads in /proc by process ID.
	a.Cloneflags = unix.CLONE_NEWUSER | unix.CLONE_NEWNET | unix.CLONE_NEWIPC
	a.UidMappings = []syscall.SysProcIDMap{{ContainerID: os.Geteuid(), HostID: os.Geteuid(), Size: 1}}
	a.GidMappings = []syscall.SysProcIDMap{{ContainerID: os.Getegid(), HostID: os.Getegid(), Size: 1}}
	if os.Geteuid() == 0 { // the paths of root's policy may lead through other users' directories
		all := []syscall.SysProcIDMap{{Size: math.MaxInt32}}
		a.UidMappings, a.GidMappings = all, all
	}
	return a
}

func restrict(p Policy) error {
	if _, err := checkKernel(); err != nil {
		return err
	}
	if err := closeInherited(3 + p.ExtraFiles); err != nil {
		return fmt.Errorf("close inherited descriptors: %w", err)
	}
	// If memory runs out, the kernel should choose this process. The boundary does not depend on it.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	other := startWitness()
	defer other.stop()
	runtime.LockOSThread() // no_new_privs is set on this thread, and spreads with each filter
	defer runtime.UnlockOSThread()
	// Below ABI 8, the library signals each thread and waits for it. The limit of pending signals
	// counts those of all the user's processes, so a low one could lose that signal.
	if err := restrictPaths(p); err != nil {
		return fmt.Errorf("apply Landlock rules: %w", err)
	}
	if err := other.both(checkPaths); err != nil { // before seccomp, which would hide the result
		return err
	}
	if err := limitResources(); err != nil {
		return fmt.Errorf("set resource limits: %w", err)
	}
	if err := restrictCalls(p); err != nil {
		return fmt.Errorf("install seccomp filters: %w", err)
	}
	return other.both(checkCalls)
}

// witness runs checks on a thread that is older than the confinement, and so cannot have inherited
// it. The libraries may report success without it: Landlock's best effort may be nothing, and a
// failed sync of seccomp filters returns a thread ID instead of an error.
type witness struct {
	checks  chan func() error
	results chan error
}

func startWitness() witness {
	w := witness{make(chan func() error), make(chan error)}
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		w.results <- nil
		for check := range w.checks {
			w.results <- check()
		}
	}()
	<-w.results
	return w
}

func (w witness) stop() { close(w.checks) }

// both runs a check on the caller's thread and on that of the witness.
func (w witness) both(check func() error) error {
	if err := check(); err != nil {
		return err
	}
	w.checks <- check
	if err := <-w.results; err != nil {
		return fmt.Errorf("on another thread, %w", err)
	}
	return nil
}

func checkPaths() error {
	if _, err := os.ReadDir("/"); !errors.Is(err, os.ErrPermission) {
		return errors.New("the root directory is still readable")
	}
	return nil
}

// checkCalls makes a harmless call that only the last filter forbids. A sync gives a thread all
// filters or none.
func checkCalls() error {
	if _, _, errno := unix.RawSyscall(unix.SYS_GETPPID, 0, 0, 0); errno != unix.EPERM {
		return errors.New("a forbidden system call still succeeds")
	}
	return nil
}

// closeInherited closes the descriptors from first on that survived exec. Go marks all that it
// opens as close-on-exec, so these come from whatever started the parent.
func closeInherited(first int) error {
	entries, err := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		fd, _ := strconv.Atoi(entry.Name())
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		if fd >= first && err == nil && flags&unix.FD_CLOEXEC == 0 {
			_ = unix.Close(fd) // Linux releases it even after an error
		}
	}
	return err
}

const (
	maxDescriptors    = 16384
	maxPendingSignals = 1024
)

func limitResources() error {
	for resource, most := range map[int]uint64{
		unix.RLIMIT_CORE: 0, unix.RLIMIT_MEMLOCK: 0, unix.RLIMIT_NOFILE: maxDescriptors, unix.RLIMIT_SIGPENDING: maxPendingSignals,
	} {
		var inherited unix.Rlimit
		if err := unix.Getrlimit(resource, &inherited); err != nil {
			return err
		}
		most = min(most, inherited.Max)
		if err := unix.Setrlimit(resource, &unix.Rlimit{Cur: most, Max: most}); err != nil {
			return err
		}
	}
	return nil
}

// restrictPaths applies as much of Landlock as the kernel has. It must not grant the right to move
// files between directories, because on ABI 1 the library would then restrict nothing.
func restrictPaths(p Policy) error {
	const read = ll.AccessFSReadFile | ll.AccessFSReadDir
	const write = ll.AccessFSWriteFile | ll.AccessFSTruncate | ll.AccessFSMakeReg | ll.AccessFSMakeDir | ll.AccessFSRemoveFile | ll.AccessFSRemoveDir
	rules := []landlock.Rule{landlock.PathAccess(read|write, p.Write...)}
	for _, path := range p.Read {
		access := landlock.AccessFSSet(ll.AccessFSReadFile)
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			access = read
		}
		rules = append(rules, landlock.PathAccess(access, path))
	}
	return landlock.V6.BestEffort().Restrict(rules...)
}
