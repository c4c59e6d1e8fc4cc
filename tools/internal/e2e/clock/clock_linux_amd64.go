package clock

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// clockGettime is the function that is replaced.
const clockGettime = "__vdso_clock_gettime"

// replacement is what takes its place. The byte behind it is the minutes: one byte, which changes at once, whatever the process does meanwhile.
var replacement = []byte{
	0xb8, 228, 0, 0, 0, //          mov    $228, %eax       the system call clock_gettime
	0x0f, 0x05, //                  syscall
	0x85, 0xff, //                  test   %edi, %edi       which clock: 0 is CLOCK_REALTIME
	0x75, 15, //                    jne    done
	0x48, 0x0f, 0xbe, 0x0d, 8, 0, 0, 0, // movsbq minutes(%rip), %rcx
	0x48, 0x6b, 0xc9, 60, //        imul   $60, %rcx, %rcx
	0x48, 0x01, 0x0e, //            add    %rcx, (%rsi)     the seconds
	0xc3, //                        done: ret
}

// Clock is the wall clock of the processes that it starts, one after the other; the zero Clock is right. It is used from one goroutine at
// a time.
type Clock struct {
	ahead  int8     // by how many minutes
	memory *os.File // of the process; nil before the first
	place  int64    // where the minutes stand in it
}

// Try says why no clock can be set wrong on this machine, which may forbid to trace a process, or have no room in its vDSO; nil when one can.
func Try() error {
	var c Clock
	cmd := exec.Command("true")
	if err := c.Start(cmd); err != nil {
		return err
	}
	return errors.Join(cmd.Wait(), c.memory.Close())
}

// Start starts a process with this clock.
func (c *Clock) Start(cmd *exec.Cmd) error {
	runtime.LockOSThread() // a process is traced by the thread that has started it
	defer runtime.UnlockOSThread()
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Ptrace = true // it stops before its first instruction
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := c.install(cmd.Process.Pid); err != nil {
		err = errors.Join(fmt.Errorf("give process %d a clock: %w", cmd.Process.Pid, err), cmd.Process.Kill())
		_ = cmd.Wait() // it tells that the process was killed
		return err
	}
	return nil
}

// install replaces the function in a process that has stopped, or is about to, and lets it go on.
func (c *Clock) install(pid int) error {
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(pid, &status, 0, nil); err != nil {
		return err
	}
	if !status.Stopped() {
		return fmt.Errorf("it ended before it began: %#x", status)
	}
	if err := c.replace(pid); err != nil {
		return err
	}
	return syscall.PtraceDetach(pid)
}

func (c *Clock) replace(pid int) error {
	begin, end, err := vdso(pid)
	if err != nil {
		return err
	}
	if c.memory != nil {
		_ = c.memory.Close() // of the process before; nothing is under way there
	}
	if c.memory, err = os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0); err != nil {
		return err
	}
	image, err := elf.NewFile(io.NewSectionReader(c.memory, begin, end-begin))
	if err != nil {
		return fmt.Errorf("read the vDSO: %w", err)
	}
	symbols, err := image.DynamicSymbols()
	if err != nil {
		return fmt.Errorf("read the vDSO: %w", err)
	}
	code := append(slices.Clone(replacement), byte(c.ahead))
	at := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == clockGettime && s.Size >= uint64(len(code)) })
	if at < 0 {
		return fmt.Errorf("the vDSO has no %s of %d bytes", clockGettime, len(code))
	}
	function := begin + int64(symbols[at].Value)
	c.place = function + int64(len(replacement))
	_, err = c.memory.WriteAt(code, function)
	return err
}

// vdso is where a process has the code that the kernel lends to it.
func vdso(pid int) (begin, end int64, err error) {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(maps)) {
		if strings.HasSuffix(line, "[vdso]\n") {
			_, err := fmt.Sscanf(line, "%x-%x", &begin, &end)
			return begin, end, err
		}
	}
	return 0, 0, errors.New("it has no vDSO")
}

// Set has the clock go so many minutes ahead, or behind when they are less than none, in the process that runs and in those that
// are started later.
func (c *Clock) Set(ahead int8) error {
	c.ahead = ahead
	if c.memory == nil {
		return nil
	}
	_, err := c.memory.WriteAt([]byte{byte(ahead)}, c.place)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) { // which is the memory of a process that has ended
		return fmt.Errorf("set a clock: %w", err)
	}
	return nil
}
