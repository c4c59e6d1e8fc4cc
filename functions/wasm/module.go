package wasm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/uncached"
)

// Limits bound what the instances of a module may use. Zero values mean the defaults.
type Limits struct {
	Memory       int64 // linear memory of an instance in bytes, rounded down to pages of 64 KiB; 64 MiB
	ModuleMemory int64 // linear memory of all instances within an Allowance; 16 times Memory
	Fuel         int64 // of one Call, see FuelFor; FuelFor(1 s)
	Depth        int   // call depth: small frames, larger ones count more; 16 384
	LogBytes     int64 // log text per second and instance; 64 KiB

	belt    time.Duration // of one Call, by the wall clock; from Fuel
	draft   bool          // the code is interpreted
	lowered bool          // Depth is the interpreter's, and was larger

	extraDepth int // what deepen may add to Depth
}

const (
	defaultMemory   = 64 << 20
	defaultInstance = 16 // instances of a module that reach their limit at the same time
	defaultFuel     = unitsPerSecond
	// defaultDepth keeps wazero's own stack, which is on the Go heap and in no limit of memory, at 42 MB even for the largest
	// frames, where wazero itself would let it grow to 84 MB.
	defaultDepth    = 16 << 10
	defaultLogBytes = 64 << 10
	// maxMemory is all that a 32-bit memory can address but the last page: wazero 1.12.0 has lengths and ends of ranges in 32 bits,
	// so that guests find no byte in a full memory, and reading its end here panics.
	maxMemory = 4<<30 - wasmPage
)

func (l Limits) withDefaults() Limits {
	if l.Memory == 0 {
		l.Memory = defaultMemory
	}
	l.Memory = min(l.Memory, maxMemory) / wasmPage * wasmPage
	if l.ModuleMemory == 0 {
		l.ModuleMemory = defaultInstance * l.Memory
	}
	if l.Fuel == 0 {
		l.Fuel = defaultFuel
	}
	if l.Depth == 0 {
		l.Depth = defaultDepth
	}
	if l.LogBytes == 0 {
		l.LogBytes = defaultLogBytes
	}
	if l.belt == 0 {
		l.belt = beltFor(l.Fuel)
	}
	return l
}

// interpreterDepth is the call depth of interpreted code. wazero's interpreter stops at 2000 frames with a trap that cannot
// be told from others; a frame takes one unit or more, a small leaf and a host function behind the last one take none.
const interpreterDepth = 1900

// interpreted are the same limits for code that is interpreted.
func (l Limits) interpreted() Limits {
	l.draft, l.lowered = true, l.Depth > interpreterDepth
	l.Depth = min(l.Depth, interpreterDepth)
	return l
}

// tooDeep is how a call ends that exceeds its depth.
func (l *Limits) tooDeep() error {
	if l.lowered {
		return fmt.Errorf("%w: a call depth of %d", ErrInterpreter, l.Depth)
	}
	return ErrDepth
}

// tooLong is how a call ends that the wall clock stops.
func (l *Limits) tooLong(belt time.Duration) error {
	if l.draft {
		return fmt.Errorf("%w: wall-clock limit of %v", ErrInterpreter, belt)
	}
	return fmt.Errorf("%w: wall-clock limit of %v exceeded", ErrFuel, belt)
}

// Module is code from which instances are made: compiled, or for weir dev interpreted. It is safe for concurrent use.
type Module struct {
	instanceMeta
	// CodeFile is the path of the machine code within the cache's folder of code, and CodeSum is
	// that file's SHA-256 in hexadecimal. Both are empty if the module is interpreted.
	CodeFile, CodeSum string

	codeKey string // empty if the module is interpreted
	program *program
	release func() error // of program; nil after Close
	image   *image       // nil if the memory starts with zeros
	limits  Limits
	secret  [32]byte // the engine's
	// pinSeed is set once the module's description has turned out to depend on its first random read.
	pinSeed atomic.Bool
	// superseded tells instances of interpreted code, on other goroutines, that there is compiled code.
	superseded atomic.Bool
}

// Load makes a module ready from the cache, or prepares it again from the bytes that module returns.
// It is cheap if the code is loaded, because it then only verifies the image.
func (e *Engine) Load(ctx context.Context, digest string, module func() ([]byte, error), limits Limits) (*Module, error) {
	if err := checkDigest(digest); err != nil {
		return nil, err
	}
	m, err := e.openPrepared(digest)
	if needsBuilding(err) {
		m, err = e.prepare(ctx, digest, module)
	}
	if err != nil {
		return nil, err
	}
	if uncached.Is(ctx) {
		m.release = func() error { return e.codes.discard(m.codeKey) }
	}
	m.limits = limits.withDefaults()
	return m, nil
}

// Close releases the code. Every instance must be closed before.
func (m *Module) Close() error {
	release := m.release
	if release == nil {
		return nil
	}
	m.release = nil
	return errors.Join(m.image.close(), release())
}

// Functions are the function types of the module, in the order of their indices in the ABI.
func (m *Module) Functions() []functions.FunctionSpec { return m.Description.Functions }

// Supersede ends calls of interpreted code that are still running, and all later ones, with ErrInterpreter: there is compiled
// code to run them again. A short call may yet come to its end.
func (m *Module) Supersede() { m.superseded.Store(true) }

// NewInstance makes an instance, ready for its first Call. log takes what the guest writes, one line at a time; text holds
// only until it returns, and level is one of log/slog's. The error is ErrMemory when the instances within the allowance have all
// the memory they may have; nil is an allowance for this one alone.
func (m *Module) NewInstance(ctx context.Context, within *Allowance, log func(level int, text []byte)) (*Instance, error) {
	if within == nil {
		within = m.limits.Allowance()
	}
	i, err := m.instantiate(ctx, within, log)
	if errors.Is(err, errDescriptionChanged) {
		// Batches address functions and states by index. A module that registers them while ranging
		// over a map needs the hash seed of its trial run to produce the same order.
		m.pinSeed.Store(true)
		return m.instantiate(ctx, within, log)
	}
	return i, err
}

func (m *Module) instantiate(ctx context.Context, within *Allowance, log func(int, []byte)) (*Instance, error) {
	linear, err := reserve(m.Memory, m.Script.memory(m.limits.Memory), within, m.image)
	if err != nil {
		return nil, err
	}
	i, err := launch(ctx, m.program.runtime, m.program.compiled, linear, m.callLimits(), log)
	if err != nil {
		return nil, err
	}
	i.random = entropy{secret: m.secret, seed: rand.Uint64(), stale: m.Generators}
	if m.Standard && !m.InitEach {
		err = i.resume(&m.instanceMeta)
	} else {
		err = m.initialise(i)
	}
	if err != nil {
		i.Close()
		return nil, fmt.Errorf("initialise instance: %w", err)
	}
	if m.limits.draft {
		i.superseded = &m.superseded
	}
	i.workflow = m.workflowLimit()
	return i, nil
}

var errDescriptionChanged = errors.New("the module registered different functions or states than at deployment; " +
	"registration must not depend on the time or on random numbers")

// initialise runs the guest's initialisers with the real time and with its own random bytes.
func (m *Module) initialise(i *Instance) error {
	i.clock.wall, i.random.pinned = time.Now().UnixNano(), m.pinSeed.Load()
	if m.Standard {
		// The job's limits are sized for calls. Fuel varies with the seed, so leave a margin.
		i.limits.Fuel, i.limits.belt = 2*snapshotFuel, trialBelt
	}
	defer func() { i.limits, i.random.pinned = m.callLimits(), false }()
	if err := i.boot(); err != nil || i.random.reads == 0 && !i.clock.wallRead {
		return err
	}
	place, err := i.ask("weir_describe", 0)
	if err != nil {
		return err
	}
	d, err := describe(i, place)
	if err == nil && !slices.EqualFunc(d.Functions, m.Description.Functions, sameIndices) {
		return errDescriptionChanged
	}
	return err
}

// sameIndices reports whether a and b are the same function with its states in the same order.
func sameIndices(a, b functions.FunctionSpec) bool {
	sameName := func(a, b functions.StateSpec) bool { return a.Name == b.Name }
	return a.Type == b.Type && slices.EqualFunc(a.States, b.States, sameName)
}
