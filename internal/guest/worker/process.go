// Package worker starts confined copies of this executable, exchanges messages with them, and
// limits their memory and CPU time from outside. It assumes that a worker is hostile.
package worker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weir-run/weir/internal/base/confine"
	"github.com/weir-run/weir/internal/base/membudget"
)

// Command is the argument that makes an executable call Serve.
const Command = "__worker"

// firstGC lets a worker's heap reach 16 MiB before its first collection, so that a short life needs
// none. Collections were half of the CPU time of a wake (bench/density, untrusted-wake).
const firstGC = "GOGC=400"

// Serve is the main function of a worker. It confines the process, and runs serve on a goroutine for
// each lane, until the server is gone.
func Serve(serve func(*Lane)) error {
	const control = 3
	_ = os.WriteFile("/proc/self/comm", []byte("weir-worker"), 0) // only for ps and top
	if err := confine.Self(confine.Policy{ExtraFiles: 1}); err != nil {
		return err
	}
	runtime.AddCleanup(new(*byte), func(percent int) { debug.SetGCPercent(percent) }, 100) // ends firstGC
	for {
		descriptors, err := receiveDescriptors(control)
		if err != nil {
			return err
		}
		memory := os.NewFile(uintptr(descriptors[1]), "lane")
		lane, err := openLane(descriptors[0], memory)
		if err := errors.Join(err, memory.Close()); err != nil {
			return err
		}
		go serve(lane)
	}
}

// Config describes a worker.
type Config struct {
	Namespace string
	Memory    *membudget.Budget // may be nil
	Log       *slog.Logger
}

// Death is the error of a conversation whose worker has ended.
type Death struct {
	Reason string
	// External means that the worker did nothing wrong: it got a signal, or the host lacks resources.
	External bool
}

func (d *Death) Error() string { return "the worker process ended: " + d.Reason }

// Process is the server's side of a worker. It is safe for concurrent use.
type Process struct {
	config  Config
	process *os.Process
	life    context.Context // its cause is why the worker was killed
	kill    context.CancelCauseFunc
	meter   meter
	done    chan struct{} // closed after death is set
	death   *Death

	mu      sync.Mutex // guards the fields below
	control int        // the socket that passes new lanes
	idle    []*Lane    // they stay open, because the worker could keep the memory of a closed one
}

// Start starts a worker, which runs until Stop.
func Start(c Config) (*Process, error) {
	if err := c.Memory.Admit(c.Namespace, startBytes); err != nil {
		return nil, err
	}
	pair, err := socketPair()
	if err != nil {
		return nil, notStarted(err)
	}
	theirs := os.NewFile(uintptr(pair[1]), "control")
	defer theirs.Close()
	p := &Process{config: c, control: pair[0], done: make(chan struct{})}
	p.life, p.kill = context.WithCancelCause(context.Background())
	// This path is the running release, even after an upgrade has replaced the file.
	cmd := confine.Command(p.life, "/proc/self/exe", Command, c.Namespace)
	cmd.Args[0], cmd.ExtraFiles = os.Args[0], []*os.File{theirs}
	cmd.Env = append(cmd.Env, fmt.Sprint("GOMAXPROCS=", 2*runtime.GOMAXPROCS(0))) // see eager
	cmd.Env = append(cmd.Env, firstGC)
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, notStarted(errors.Join(err, unix.Close(p.control)))
	}
	p.process, p.meter.charge = cmd.Process, c.Memory.Child(c.Namespace)
	c.Log.Debug("worker started", "namespace", c.Namespace, "pid", p.PID())
	go p.supervise(cmd, stderr)
	return p, nil
}

func notStarted(err error) error {
	return &Death{Reason: "it could not start: " + err.Error(), External: true}
}

// supervise waits for the end of the worker, and frees its resources.
func (p *Process) supervise(cmd *exec.Cmd, stderr io.Reader) {
	const maxLine, maxOutput = 256, 1 << 20
	var watcher sync.WaitGroup
	watcher.Go(p.watch)
	line, _ := bufio.NewReaderSize(stderr, maxLine).ReadSlice('\n') // the reason for a crash
	if _, err := io.CopyN(io.Discard, stderr, maxOutput); err == nil {
		p.kill(errors.New("it wrote too much to standard error"))
	}
	exit := cmd.Wait()
	p.kill(errClosed)
	watcher.Wait()
	p.meter.charge.Close()
	cause := context.Cause(p.life)
	p.death = &Death{Reason: cause.Error(), External: cause == context.Canceled || cause == errStalled || errors.Is(cause, errCrowded)}
	if cause == errClosed {
		p.death = &Death{Reason: fmt.Sprint(exit), External: wasTerminated(exit)}
	}
	if len(line) > 0 {
		p.death.Reason += fmt.Sprintf(" (%q)", strings.TrimSpace(string(line)))
	}
	if cause != context.Canceled {
		p.config.Log.Warn("worker ended; its calls will run again", "namespace", p.config.Namespace, "pid", p.PID(), "reason", p.death.Reason)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.idle {
		l.close()
	}
	_ = unix.Close(p.control) // nothing is buffered
	close(p.done)
}

func wasTerminated(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	requests := []syscall.Signal{unix.SIGKILL, unix.SIGTERM, unix.SIGINT, unix.SIGHUP}
	return ok && slices.Contains(requests, exit.Sys().(syscall.WaitStatus).Signal())
}

// PID returns the process ID.
func (p *Process) PID() int { return p.process.Pid }

// Alive reports whether the worker has neither ended nor been told to.
func (p *Process) Alive() bool { return p.life.Err() == nil }

// Stop kills the worker, and waits for its end.
func (p *Process) Stop() {
	p.kill(nil)
	<-p.done
}

// Converse lends a lane to talk. If that fails, it kills the worker. Any error is a *Death.
func (p *Process) Converse(timeout time.Duration, talk func(*Lane) error) error {
	deadline := time.Now().Add(timeout)
	l, err := p.takeLane(deadline)
	if err == nil {
		l.Deadline = deadline
		err = talk(l)
		defer p.returnLane(l)
	} else if err != errClosed && err != ErrTimeout {
		err = errCrowded
	}
	if err == nil {
		return nil
	}
	p.kill(err)
	<-p.done
	return p.death
}

func (p *Process) takeLane(deadline time.Time) (*Lane, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.Alive() {
		return nil, errClosed
	}
	if last := len(p.idle) - 1; last >= 0 {
		l := p.idle[last]
		p.idle = p.idle[:last]
		return l, nil
	}
	memory, err := newWindow()
	if err != nil {
		return nil, err
	}
	defer memory.Close()
	pair, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer unix.Close(pair[1])
	p.meter.lanes.Add(1)
	if err := sendDescriptors(p.control, deadline, pair[1], int(memory.Fd())); err != nil {
		_ = unix.Close(pair[0]) // it was not used
		return nil, err
	}
	l, err := openLane(pair[0], memory)
	if err == nil {
		l.process = p
	}
	return l, err
}

func (p *Process) returnLane(l *Lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.Alive() {
		l.close()
		return
	}
	p.idle = append(p.idle, l)
}
