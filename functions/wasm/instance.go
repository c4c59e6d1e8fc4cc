package wasm

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"

	"github.com/weir-run/weir/internal/base/loglimit"
	"github.com/weir-run/weir/internal/guest/stdhost"
	"github.com/weir-run/weir/internal/guest/values"
	"github.com/weir-run/weir/sdk/abi"
)

// Errors of Call. After any of them the instance is dead, and must be closed and replaced.
var (
	ErrFuel   = errors.New("fuel spent")                     // the call exceeded its limit
	ErrDepth  = errors.New("call depth exceeded")            // too much recursion
	ErrMemory = errors.New("memory limit reached")           // the guest trapped after a failed growth
	ErrTrap   = errors.New("guest trapped")                  // any other trap: a panic, a division by zero, an exit
	ErrResult = errors.New("guest returned no valid result") // an error code, or a length beyond its buffer
	ErrDead   = errors.New("instance is dead")               // Call after one of the errors above
	// ErrInterpreter ends an interpreted call that exceeds the interpreter's depth or time, or is
	// superseded. Compiled code may succeed, or fail with ErrDepth or ErrFuel.
	ErrInterpreter = errors.New("interpreter's limit reached")
)

// failureKinds are the errors of Call that the guest causes.
var failureKinds = []error{ErrFuel, ErrDepth, ErrMemory, ErrTrap, ErrResult, ErrInterpreter}

// ErrInput reports a batch larger than MaxInputBytes. The instance stays usable.
var ErrInput = errors.New("batch is too large")

const (
	// MaxInputBytes limits a batch. It is twice the largest message, to fit one with its state.
	MaxInputBytes = 32 << 20
	// MaxOutputBytes bounds one result.
	MaxOutputBytes = 32 << 20
	// bufferBytes is the initial size of both buffers. A batch of 64 messages rarely needs more.
	bufferBytes = 64 << 10

	// sliceFuel is the fuel between two yields: 0.1 to 0.3 ms, for which Go's GC may have to wait.
	sliceFuel = 300_000
	// unitsPerSecond converts time to fuel. Standard Go guests use 1.4 to 6 units per nanosecond,
	// and C guests 5 to 11. See docs/internals/guest-execution.md.
	unitsPerSecond = 4_000_000_000
	// beltFactor sets a call's wall-clock limit (its belt) as a multiple of its fuel's nominal
	// time, because memory-bound code is slower than the calibration.
	beltFactor = 10
	// minBelt is the lowest wall-clock limit, because a healthy machine can stall for that long.
	minBelt = time.Second
)

// FuelFor converts a time limit to fuel, at a fixed, calibrated rate.
func FuelFor(d time.Duration) int64 {
	return int64(math.Ceil(d.Seconds() * unitsPerSecond))
}

// beltFor returns the wall-clock limit of a call with this much fuel.
func beltFor(fuel int64) time.Duration {
	return max(minBelt, time.Duration(float64(fuel)/unitsPerSecond*beltFactor*float64(time.Second)))
}

// Failure is the error of a call that killed the instance. It wraps one of the errors of Call.
type Failure struct {
	Kind   error  // ErrFuel, ErrDepth, ErrMemory, ErrTrap, ErrResult or ErrInterpreter; also see Engine.Allowance
	Text   string // one-line description
	Stack  string // the guest's functions, innermost first
	Stderr string // up to 4 KiB of the call's standard error, such as a Go guest's panic
}

func (f *Failure) Error() string { return f.Text }

func (f *Failure) Unwrap() error { return f.Kind }

// guestContext is the context of every guest call, where host functions find their instance. It
// never ends, since fuel ends calls. It has no parent, because wazero queries it on every call.
type guestContext struct{ instance *Instance }

func (*guestContext) Deadline() (time.Time, bool) { return time.Time{}, false }
func (*guestContext) Done() <-chan struct{}       { return nil }
func (*guestContext) Err() error                  { return nil }
func (*guestContext) Value(any) any               { return nil }

// unbounded is for calls that take a context but neither block nor use it, such as wazero's Close.
var unbounded context.Context = &guestContext{}

// Instance is an instantiated guest with its own memory. It is not safe for concurrent use.
type Instance struct {
	remote *remoteInstance // if set, the guest and its memory are in a worker

	ctx    *guestContext
	guest  api.Module
	memory api.Memory
	batch  api.Function
	fuel   api.MutableGlobal
	depth  api.MutableGlobal
	linear *linearMemory

	running  api.Function // the export that was called
	deepened int          // depth that deepen has added to its call

	limits   Limits
	workflow *workflowLimit
	rest     int64     // fuel beyond the current slice
	granted  int64     // fuel beyond the limit, in the current call; see extend
	spent    int64     // by the last call
	deadline time.Time // of the current call, by the wall clock
	clock    clock
	random   entropy
	log      logBook
	maps     Maps
	values   values.Converter
	stdlib   stdhost.Host
	in, out  buffer
	stack    [1]uint64
	dead     error
	sampler  sampler
	pause    func() time.Duration // see PauseWith

	superseded *atomic.Bool // ends the call; nil except for interpreted code and a first run
	// onReadArgs is called when the guest first reads its arguments or environment. The Go runtime
	// does so after it has seeded its generators and before it runs package initialisers.
	onReadArgs func()
}

// buffer is one of the guest's two buffers.
type buffer struct {
	At   uint32 `json:"at"`
	Size uint32 `json:"size"`
}

// launch instantiates compiled code in the given memory. It runs no guest code.
func launch(ctx context.Context, rt wazero.Runtime, code wazero.CompiledModule, linear *linearMemory, limits Limits,
	log func(int, []byte)) (*Instance, error) {
	i := &Instance{linear: linear, limits: limits, log: logBook{Bucket: loglimit.New(log, limits.LogBytes)}}
	i.ctx = &guestContext{instance: i}
	config := wazero.NewModuleConfig().WithName("").WithStartFunctions()
	guest, err := rt.InstantiateModule(experimental.WithMemoryAllocator(ctx, linear), code, config)
	if err != nil {
		linear.Free()
		return nil, fmt.Errorf("instantiate module: %w", err)
	}
	i.guest, i.memory, i.batch = guest, guest.Memory(), guest.ExportedFunction("weir_batch")
	i.fuel = guest.ExportedGlobal(exportFuel).(api.MutableGlobal)
	i.depth = guest.ExportedGlobal(exportDepth).(api.MutableGlobal)
	i.depth.Set(uint64(limits.Depth))
	return i, nil
}

// boot runs the guest's initialisers, and requests both buffers.
func (i *Instance) boot() error {
	i.begin()
	defer i.finish()
	for _, name := range []string{exportStart, "_initialize"} {
		if f := i.guest.ExportedFunction(name); f != nil {
			if err := i.run(f); err != nil {
				return err
			}
		}
	}
	if err := i.buffer("weir_in", &i.in, bufferBytes); err != nil {
		return err
	}
	return i.buffer("weir_out", &i.out, bufferBytes)
}

// growTo tells wazero of memory that is already in place. It knows only as much as the program
// declares.
func (i *Instance) growTo(bytes int64) error {
	if missing := uint32(bytes/wasmPage) - i.memory.Size()/wasmPage; missing > 0 {
		if _, ok := i.memory.Grow(missing); !ok {
			return fmt.Errorf("%w: it starts with %d bytes", ErrMemory, bytes)
		}
	}
	return nil
}

// resume restores the memory size, globals and buffers that belong to the image.
func (i *Instance) resume(p *instanceMeta) error {
	if err := i.growTo(p.Memory); err != nil {
		return err
	}
	for _, g := range p.Globals {
		global, ok := i.guest.ExportedGlobal(g.Name).(api.MutableGlobal)
		if !ok {
			return fmt.Errorf("the module has no variable %s", g.Name)
		}
		global.Set(g.Value)
	}
	i.in, i.out = p.In, p.Out
	return nil
}

// ask calls an exported function of at most one parameter.
func (i *Instance) ask(name string, arg uint64) (uint64, error) {
	i.stack[0] = arg
	err := i.run(i.guest.ExportedFunction(name))
	return i.stack[0], err
}

// run calls a guest function, and checks the fuel that it used after its last check.
func (i *Instance) run(f api.Function) error {
	cover, err := i.linear.charge.Cover(i.linear.initial)
	if err != nil {
		i.linear.short = err
		return i.failed(err)
	}
	defer cover.Release()
	if i.deepened > 0 {
		i.depth.Set(uint64(i.limits.Depth))
	}
	i.running, i.deepened = f, 0
	if err := f.CallWithStack(i.ctx, i.stack[:]); err != nil {
		return i.failed(err)
	}
	if i.rest+int64(i.fuel.Get()) < 0 {
		return i.failed(ErrFuel)
	}
	return nil
}

// buffer asks the guest for a buffer of at least size bytes.
func (i *Instance) buffer(name string, b *buffer, size uint32) error {
	v, err := i.ask(name, uint64(size))
	if err != nil {
		return err
	}
	at := uint32(v)
	if _, ok := i.memory.Read(at, size); !ok || at == 0 {
		return i.broken(fmt.Sprintf("%s returned address %d, but %d bytes do not fit there in a memory of %d bytes", name, at, size, i.memory.Size()))
	}
	*b = buffer{At: at, Size: size}
	return nil
}

// SetTime sets the guest's clock, in Unix milliseconds, and its random seed, for later calls.
func (i *Instance) SetTime(ms int64, seed uint64) {
	i.clock.wall = ms * int64(time.Millisecond)
	i.random.reset(ms, seed)
}

// PauseWith makes later calls run pause after each slice of fuel. It may block, and returns for how
// long it did, which does not count against the time limit. It may be nil.
func (i *Instance) PauseWith(pause func() time.Duration) { i.pause = pause }

// Call passes a batch to the guest. The result aliases guest memory, and is valid until the next
// Call or Close. If the output buffer is too small, Call enlarges it and reruns the batch within
// the same fuel limit. Any error other than ErrInput kills the instance.
func (i *Instance) Call(in []byte) ([]byte, error) {
	if i.dead != nil {
		return nil, fmt.Errorf("%w: %w", ErrDead, i.dead)
	}
	if len(in) > MaxInputBytes {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", ErrInput, len(in), MaxInputBytes)
	}
	if i.remote != nil {
		return i.remote.call(in, i.sampler.profile)
	}
	if i.random.stale != nil {
		i.reseed()
	}
	isWorkflow := i.workflow.apply(&i.limits, in)
	i.begin()
	defer i.finish()
	if len(in) > int(i.in.Size) {
		if err := i.buffer("weir_in", &i.in, enough(i.in.Size, len(in))); err != nil {
			return nil, err
		}
	}
	for runs := 1; ; runs++ {
		if !i.memory.Write(i.in.At, in) {
			return nil, i.broken("the guest's input buffer is out of bounds")
		}
		if i.maps != nil {
			i.maps.Begin()
		}
		i.stack[0] = uint64(len(in))
		if err := i.run(i.batch); err != nil {
			return nil, explainRuns(err, runs)
		}
		n := int32(i.stack[0])
		if n > 0 {
			return i.result(n)
		}
		if n != abi.GuestFull {
			return nil, i.broken(fmt.Sprintf("weir_batch returned %d", n))
		}
		if i.out.Size >= MaxOutputBytes {
			return nil, i.broken(fmt.Sprintf("the result is above %d bytes", MaxOutputBytes))
		}
		// Every replay costs fuel, so guess that the output is as large as the input. The guess is
		// limited to a small part of the memory.
		guess := min(len(in), int(i.limits.Memory/32))
		if isWorkflow { // a small event can start many steps
			guess = min(1<<20, int(i.limits.Memory/32))
		}
		if err := i.buffer("weir_out", &i.out, enough(i.out.Size*2, guess)); err != nil {
			return nil, err
		}
	}
}

// explainRuns adds the replays to a fuel error, because the code may fit the limit when it runs once.
func explainRuns(err error, runs int) error {
	if f, ok := errors.AsType[*Failure](err); ok && runs > 1 && errors.Is(f, ErrFuel) {
		f.Text += fmt.Sprintf(" (the call ran %d times on one limit, because its large output needed a larger buffer)", runs)
	}
	return err
}

// enough doubles size until n bytes fit.
func enough(size uint32, n int) uint32 {
	for int(size) < n {
		size *= 2
	}
	return size
}

func (i *Instance) result(n int32) ([]byte, error) {
	out, ok := i.memory.Read(i.out.At, uint32(n))
	if !ok || uint32(n) > i.out.Size {
		return nil, i.broken(fmt.Sprintf("weir_batch returned %d bytes in a buffer of %d", n, i.out.Size))
	}
	return out, nil
}

// Fuel returns the fuel that the last Call used or, before the first, that initialisation used. It
// is deterministic for the same batch, time and seed on a fresh instance.
func (i *Instance) Fuel() int64 { return i.spent }

// Grown is the number of bytes by which the memory exceeds that with which the instance started.
func (i *Instance) Grown() int64 {
	if i.remote != nil {
		return i.remote.grown
	}
	return max(int64(i.linear.usable)-i.linear.initial, 0)
}

// DroppedLines returns the total number of log lines that the rate limit has dropped.
func (i *Instance) DroppedLines() int64 {
	if i.remote != nil {
		return i.log.Dropped() + i.remote.dropped
	}
	return i.log.Dropped()
}

// Close frees the memory, which invalidates the results of Call.
func (i *Instance) Close() {
	if i.dead == nil {
		i.dead = errors.New("it was closed")
	}
	if i.remote != nil {
		i.remote.close()
		return
	}
	i.values.Close()
	if err := i.guest.Close(i.ctx); err != nil {
		panic(fmt.Sprintf("wasm: close an instance: %v", err)) // it has no files or sockets, so this is a bug
	}
}

// begin resets the budgets for a call.
func (i *Instance) begin() {
	now := time.Now()
	i.deadline = now.Add(i.limits.belt)
	i.log.begin(now)
	i.linear.refused = false
	i.linear.charge.Begin()
	first := min(i.limits.Fuel, sliceFuel)
	i.rest, i.granted = i.limits.Fuel-first, 0
	i.fuel.Set(uint64(first))
	if i.sampler.profile != nil {
		i.setSlice(i.sampler.due)
	}
}

func (i *Instance) finish() {
	i.spent = i.limits.Fuel + i.granted - i.rest - int64(i.fuel.Get())
	i.log.end()
}

// charge deducts fuel for a host function's work. It checks the limit at once, because a guest can
// make thousands of host calls between two of its own checks.
func (i *Instance) charge(units int64) {
	left := int64(i.fuel.Get()) - units
	i.fuel.Set(uint64(left))
	if left < 0 {
		i.yield(nil)
	}
}

// yield is called when the guest has used its slice or exceeded its depth. It is a Go safepoint.
func (i *Instance) yield([]uint64) {
	if int32(i.depth.Get()) < 0 && !i.deepen() {
		panic(i.limits.tooDeep())
	}
	i.rest += int64(i.fuel.Get()) - costHostCall
	if i.rest < 0 {
		i.fuel.Set(0)
		panic(ErrFuel)
	}
	if i.superseded != nil && i.superseded.Load() {
		i.fuel.Set(0)
		panic(fmt.Errorf("%w: compiled code is ready", ErrInterpreter))
	}
	if i.pause != nil {
		i.deadline = i.deadline.Add(i.pause())
	}
	if time.Now().After(i.deadline) {
		i.fuel.Set(0)
		panic(i.limits.tooLong(i.belt()))
	}
	next := min(i.rest, sliceFuel)
	i.rest -= next
	i.fuel.Set(uint64(next))
}

// failed marks the instance dead after a trap, and returns the Failure.
func (i *Instance) failed(err error) error {
	text, stack, _ := strings.Cut(err.Error(), "\nwasm stack trace:\n")
	f := &Failure{Kind: ErrTrap, Text: strings.TrimSuffix(text, " (recovered by wazero)"), Stack: trimStack(stack), Stderr: string(i.log.first)}
	if short := i.linear.short; short != nil {
		f.Kind, f.Text = short, short.Error()
		i.dead = f
		return f
	}
	for _, kind := range failureKinds {
		if errors.Is(err, kind) {
			f.Kind = kind
			i.dead = f
			return f
		}
	}
	if i.linear.refused {
		f.Kind = ErrMemory
	}
	f.Text = f.Kind.Error() + ": " + strings.TrimPrefix(f.Text, "wasm error: ")
	i.dead = f
	return f
}

// maxStack is how many frames a failure keeps: enough to show the cycle of a recursion.
const maxStack = 20

// trimStack removes wazero's formatting and the rewriter's yield from a stack trace.
func trimStack(stack string) string {
	var frames []string
	for line := range strings.Lines(stack) {
		line = strings.TrimPrefix(strings.TrimSpace(line), ".")
		if line != "" && line != hostModule+"."+yieldName+"()" && len(frames) < maxStack {
			frames = append(frames, line)
		}
	}
	return strings.Join(frames, "\n")
}

// broken marks the instance dead after an invalid result.
func (i *Instance) broken(text string) error {
	i.dead = &Failure{Kind: ErrResult, Text: ErrResult.Error() + ": " + text, Stderr: string(i.log.first)}
	return i.dead
}
