package network

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/tools/internal/e2e/clock"
)

// deviceName is numbered by the system, for two runs at once.
const deviceName = "weir-chaos%d"

// Host is a machine of its own to the processes that it begins: with its address, its loopback, its mounts and its clock.
type Host struct {
	Address netip.Addr
	Clock   *clock.Clock // of the process that was begun last; nil leaves it the machine's
	thread  chan func()

	starting sync.Mutex // held until pid is set, because a process can connect before Start returns
	pid      int        // of the last process
}

func newHost(address netip.Addr) *Host {
	h := &Host{Address: address, thread: make(chan func())}
	go func() {
		runtime.LockOSThread() // and never unlocked: the thread ends here, with its namespaces and its processes
		for work := range h.thread {
			work()
		}
	}()
	return h
}

// Outside joins this process to the network, by a device beside those that the machine has.
func (n *Network) Outside(address netip.Addr) error {
	if err := configure("lo", nil); err != nil { // it is off in the namespaces of AsRoot
		return err
	}
	device, err := open(address)
	if err != nil {
		return err
	}
	n.Join(address, device)
	return nil
}

// Host makes a host and joins it. Its thread waits for work until Close.
func (n *Network) Host(address netip.Addr) (*Host, error) {
	h := newHost(address)
	err := h.do(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("make namespaces: %w", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return fmt.Errorf("part from the machine's mounts: %w", err)
		}
		if err := configure("lo", nil); err != nil {
			return err
		}
		device, err := open(address)
		if err != nil {
			return err
		}
		n.Join(address, device)
		return nil
	})
	if err != nil {
		h.Close()
		return nil, fmt.Errorf("make host %v: %w", address, err)
	}
	return h, nil
}

// Close ends the host's thread, and what runs on it.
func (h *Host) Close() { close(h.thread) }

// do runs something on the host's thread.
func (h *Host) do(work func() error) error {
	done := make(chan error, 1)
	h.thread <- func() { done <- work() }
	return <-done
}

// Begin starts a process on the host. It dies with the host.
func (h *Host) Begin(cmd *exec.Cmd) error {
	return h.do(func() error {
		if cmd.SysProcAttr == nil {
			cmd.SysProcAttr = &syscall.SysProcAttr{}
		}
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		start := (*exec.Cmd).Start
		if h.Clock != nil {
			start = h.Clock.Start
		}
		h.starting.Lock()
		defer h.starting.Unlock()
		if err := start(cmd); err != nil {
			return err
		}
		h.pid = cmd.Process.Pid
		return nil
	})
}

// process returns the ID of the host's last process. It waits for one that is starting.
func (h *Host) process() int {
	h.starting.Lock()
	defer h.starting.Unlock()
	return h.pid
}

// open makes the device of the calling thread's network, and gives its other end.
func open(address netip.Addr) (*os.File, error) {
	const path = "/dev/net/tun"
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	request, err := unix.NewIfreq(deviceName)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err == nil {
		err = configure(request.Name(), &address)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("make a network device: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), path), nil
}

// configure gives a device its address, if any, and switches it on.
func configure(device string, address *netip.Addr) error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("configure %s: %w", device, err)
	}
	defer unix.Close(socket)
	set := func(what uint, value func(*unix.Ifreq) error) {
		if err != nil {
			return
		}
		var request *unix.Ifreq
		if request, err = unix.NewIfreq(device); err != nil {
			return
		}
		if err = value(request); err == nil {
			err = unix.IoctlIfreq(socket, what, request)
		}
	}
	if address != nil {
		set(unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(address.AsSlice()) })
		set(unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr([]byte{255, 255, 255, 0}) })
		set(unix.SIOCSIFMTU, func(r *unix.Ifreq) error { r.SetUint32(packetBytes); return nil })
	}
	set(unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING); return nil })
	if err != nil {
		return fmt.Errorf("configure %s: %w", device, err)
	}
	return nil
}
