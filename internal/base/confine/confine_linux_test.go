//go:build confinement

package confine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	seccomp "github.com/elastic/go-seccomp-bpf"
	"github.com/elastic/go-seccomp-bpf/arch"
	"golang.org/x/sys/unix"
)

// The test binary has three roles. The test starts a parent as some user. The parent creates files
// and sockets, and starts a child that tries every operation on them and on the parent.
func TestMain(m *testing.M) {
	switch append(os.Args, "")[1] {
	case "parent":
		parent(os.Args[2], os.Args[3] == "true")
	case "child":
		child(os.Args[2], os.Args[3])
	case "diverged":
		diverged()
	default:
		m.Run()
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errorOf[T any](_ T, err error) error { return err }

func parent(mode string, namespaces bool) {
	for _, dir := range []string{"secret", "read", "write"} {
		must(0, os.Mkdir(dir, 0o700))
		for _, file := range []string{"file", "spare", "third"} {
			must(0, os.WriteFile(filepath.Join(dir, file), []byte("text"), 0o600))
		}
	}
	tcp := must(net.Listen("tcp", "127.0.0.1:0"))
	defer tcp.Close()
	defer must(net.Listen("unix", "socket")).Close()
	must(0, unix.Dup3(must(unix.Open("secret/file", unix.O_CLOEXEC, 0)), strayDescriptor, 0))
	must(0, unix.Dup3(must(unix.MemfdCreate("test", unix.MFD_CLOEXEC)), 51, unix.O_CLOEXEC))
	cmd := Command(context.Background(), os.Args[0], "child", mode, tcp.Addr().String())
	if !namespaces {
		cmd.SysProcAttr = attributes(false)
	}
	if mode == "unconfined" {
		cmd.Env = nil
	}
	_ = unix.Prctl(unix.PR_SET_PTRACER, unix.PR_SET_PTRACER_ANY, 0, 0, 0) // fails without Yama
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = os.Stdout, os.Stderr, []*os.File{must(os.Open("secret/file"))}
	must(0, cmd.Run())
}

const strayDescriptor = 50

// child prints the error of each operation, or an empty string.
func child(mode, address string) {
	all, results := operations(os.Getppid(), address), map[string]string{}
	// The operations run on a thread that is older than the confinement.
	locked, confined := make(chan bool), make(chan bool)
	var done sync.WaitGroup
	done.Go(func() {
		runtime.LockOSThread()
		close(locked)
		<-confined
		for _, name := range slices.Sorted(maps.Keys(all)) {
			results[name] = ""
			if err := all[name](); err != nil {
				results[name] = err.Error()
			}
		}
	})
	<-locked
	switch mode {
	case "nothing":
		must(0, Self(Policy{ExtraFiles: 1}))
	case "paths":
		must(0, Self(Policy{ExtraFiles: 1, Read: []string{"read"}, Write: []string{"write"}}))
	}
	close(confined)
	done.Wait()
	must(0, json.NewEncoder(os.Stdout).Encode(results))
}

// operations are forbidden, unless their name starts with "always" or with the child's mode.
func operations(parent int, address string) map[string]func() error {
	open := func(path string, flags int) func() error {
		return func() error { return errorOf(unix.Open(path, flags, 0o600)) }
	}
	mmap := func(flags int) func() error {
		return func() error { return errorOf(unix.Mmap(-1, 0, 1<<20, unix.PROT_WRITE, unix.MAP_ANON|flags)) }
	}
	proc := fmt.Sprint("/proc/", parent)
	return map[string]func() error{
		"always: read a given descriptor": func() error { return errorOf(unix.Pread(3, []byte{0}, 0)) },
		"always: map memory":              mmap(unix.MAP_PRIVATE),
		"always: start threads":           startThreads,
		"always: signal itself":           func() error { return unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGURG) },
		"paths: read":                     open("read/file", unix.O_RDONLY),
		"paths: create":                   open("write/new", unix.O_CREAT|unix.O_WRONLY|unix.O_TRUNC),
		"paths: rename":                   func() error { return os.Rename("write/spare", "write/renamed") },
		"paths: stat any file":            func() error { return errorOf(os.Stat("secret/file")) },

		"read":                      open("secret/file", unix.O_RDONLY),
		"read through dots":         open("read/../secret/file", unix.O_RDONLY),
		"list":                      open("secret", unix.O_DIRECTORY),
		"create":                    open("secret/new", unix.O_CREAT|unix.O_WRONLY),
		"open without access":       open("secret/file", unix.O_ACCMODE),
		"open a path":               open("secret/file", unix.O_PATH),
		"write a readable file":     open("read/file", unix.O_WRONLY),
		"truncate a readable file":  open("read/spare", unix.O_TRUNC),
		"reopen a given descriptor": open("/proc/self/fd/3", unix.O_RDWR),
		"remove":                    func() error { return os.Remove("secret/spare") },
		"move":                      func() error { return os.Rename("secret/third", "write/moved") },
		"link":                      func() error { return os.Link("secret/file", "write/link") },
		"symlink":                   func() error { return os.Symlink("../secret/file", "write/symlink") },
		"chmod":                     func() error { return unix.Fchmod(3, 0o644) },
		"lock":                      func() error { return unix.FcntlFlock(3, unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}) },
		"read a stray descriptor":   func() error { return errorOf(unix.Pread(strayDescriptor, []byte{0}, 0)) },
		"dial TCP":                  func() error { return errorOf(net.Dial("tcp", address)) },
		"dial a Unix socket":        func() error { return errorOf(net.Dial("unix", "socket")) },
		"bind UDP":                  func() error { return errorOf(net.ListenPacket("udp", "127.0.0.1:0")) },
		"kill":                      func() error { return unix.Kill(parent, 0) },
		"tgkill":                    func() error { return unix.Tgkill(parent, parent, 0) },
		"direct SIGIO":              func() error { return errorOf(unix.FcntlInt(3, unix.F_SETOWN, parent)) },
		"trace":                     func() error { return unix.PtraceSeize(parent) },
		"open the parent's memory":  open(proc+"/mem", unix.O_RDONLY),
		"open the parent's environ": open(proc+"/environ", unix.O_RDONLY),
		"open the parent's memfd":   open(proc+"/fd/51", unix.O_RDONLY),
		"set a limit":               func() error { return unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}) },
		"outlive the parent":        func() error { return unix.Prctl(unix.PR_SET_PDEATHSIG, 0, 0, 0, 0) },
		"map shared memory":         mmap(unix.MAP_SHARED),
		"create a memfd":            func() error { return errorOf(unix.MemfdCreate("test", 0)) },
		"set a file's flags":        func() error { return unix.SetNonblock(3, true) },
		"create a poller":           func() error { return errorOf(unix.EpollCreate1(0)) },
		"fork":                      fork,
		"exec": func() error {
			if err := unix.Exec("missing", nil, nil); err != unix.ENOENT {
				return err
			}
			return nil
		},
		"read the environment": func() error {
			if len(os.Environ()) == 0 {
				return errors.New("it is empty")
			}
			return nil
		},
	}
}

func fork() error {
	pid, _, errno := syscall.RawSyscall(unix.SYS_CLONE, 0, 0, 0)
	if errno != 0 {
		return errno
	}
	if pid == 0 {
		syscall.RawSyscall(unix.SYS_EXIT, 0, 0, 0)
	}
	return nil
}

func startThreads() error {
	for range 20 {
		var exited sync.WaitGroup
		exited.Go(runtime.LockOSThread) // the thread ends with the goroutine
		exited.Wait()
	}
	runtime.GC()
	return nil
}

func TestAChildCanDoOnlyWhatItsPolicyAllows(t *testing.T) {
	offered, err := Probe()
	if err != nil {
		t.Fatal(err)
	}
	t.Log(offered)
	root := must(os.MkdirTemp("", "confine-")) // other users cannot enter t.TempDir
	defer os.RemoveAll(root)
	binary := filepath.Join(root, "test")
	must(0, errors.Join(os.WriteFile(binary, must(os.ReadFile(must(os.Executable()))), 0o755), os.Chmod(root, 0o755)))
	users := map[string]*syscall.Credential{"self": nil}
	if os.Getuid() == 0 && os.Chown(binary, 65534, 65534) == nil {
		users["nobody"] = &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	for user, credential := range users {
		// The unconfined child shows that nothing else makes an operation fail.
		for _, variant := range []string{"unconfined false", "nothing false", "nothing true", "paths false", "paths true"} {
			mode, namespaces, _ := strings.Cut(variant, " ")
			t.Run(fmt.Sprintf("%s/%s/namespaces=%s", user, mode, namespaces), func(t *testing.T) {
				cmd := exec.Command(binary, "parent", mode, namespaces)
				cmd.Dir, cmd.SysProcAttr = must(os.MkdirTemp(root, "")), &syscall.SysProcAttr{Credential: credential}
				must(0, os.Chmod(cmd.Dir, 0o777))
				out, err := cmd.CombinedOutput()
				var results map[string]string
				if err != nil || json.Unmarshal(out, &results) != nil || len(results) != len(operations(0, "")) {
					t.Fatalf("%v: %s", err, out)
				}
				for name, failure := range results {
					allowed := mode == "unconfined" || strings.HasPrefix(name, "always:") || strings.HasPrefix(name, mode+":")
					if allowed != (failure == "") {
						t.Errorf("%s: allowed is %t, but the error is %q", name, allowed, failure)
					}
				}
			})
		}
	}
}

func TestBothArchitecturesHaveEveryAllowedCall(t *testing.T) {
	for _, name := range []string{"amd64", "arm64"} {
		for _, call := range allowedCalls(Policy{Write: []string{"dir"}}, name) {
			if _, ok := must(arch.GetInfo(name)).SyscallNames[call]; !ok {
				t.Errorf("%s lacks %s", name, call)
			}
		}
	}
}

// diverged prints the result of Self in a process where one thread has a filter of its own, so that
// the kernel refuses to synchronize the threads.
func diverged() {
	loaded := make(chan error)
	go func() {
		runtime.LockOSThread()
		loaded <- seccomp.LoadFilter(seccomp.Filter{NoNewPrivs: true, Policy: seccomp.Policy{
			DefaultAction: seccomp.ActionAllow, Syscalls: []seccomp.SyscallGroup{{Action: seccomp.ActionErrno, Names: []string{"acct"}}},
		}})
		select {}
	}()
	must(0, <-loaded)
	fmt.Print(Self(Policy{}))
}

func TestSelfFailsIfTheThreadsCannotBeSynchronized(t *testing.T) {
	out, err := exec.Command(must(os.Executable()), "diverged").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "a forbidden system call still succeeds") {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestAWitnessFindsARestrictionThatOnlyTheCallerHas(t *testing.T) {
	other := startWitness()
	defer other.stop()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	caller := unix.Gettid()
	err := other.both(func() error {
		if unix.Gettid() != caller {
			return os.ErrInvalid
		}
		return nil
	})
	if !errors.Is(err, os.ErrInvalid) {
		t.Fatalf("got %v", err)
	}
}
