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
	"github.com/weir-run/weir/internal/base/loglimit"
	"github.com/weir-run/weir/internal/base/uncached"
)

// Limits bound the resources of a module's instances. Zero values select the defaults.
type Limits struct {
	Memory       int64 // bytes of linear memory per instance, rounded down to 64 KiB pages; default 64 MiB
	ModuleMemory int64 // total for the instances of an Allowance; default 16 times Memory
	Fuel         int64 // per Call; default FuelFor(1 s)
	Depth        int   // call depth in small frames, where larger ones count more; default 16,384
	LogBytes     int64 // bytes of log text per second and instance; default 64 KiB

	belt    time.Duration // wall-clock limit per Call, derived from Fuel
	draft   bool          // the code is interpreted
	lowered bool          // Depth was reduced to interpreterDepth

	extraDepth int  // what deepen may add to Depth
	extensible bool // native work extends the fuel; see Instance.extend
}

const (
	defaultMemory   = 64 << 20
	defaultInstance = 16 // how many instances may be at their limit at once
	defaultFuel     = unitsPerSecond
	// defaultDepth limits wazero's stack to 42 MB even with the largest frames, instead of wazero's
	// own 84 MB. That stack is on the Go heap, and no memory limit counts it.
	defaultDepth = 16 << 10
	// maxMemory is 4 GiB less one page. wazero 1.12.0 keeps lengths and range ends in 32 bits, so
	// with a full 4 GiB every guest access fails, and a host read of the end panics.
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
		l.LogBytes = loglimit.DefaultRate
	}
	if l.belt == 0 {
		l.belt = beltFor(l.Fuel)
	}
	return l
}

// interpreterDepth is the call depth of interpreted code. It stays below the 2,000 frames at which
// wazero raises a generic trap. Frames cost at least 1, except a final small leaf or host function.
const interpreterDepth = 1900

// interpreted returns the limits adjusted for the interpreter.
func (l Limits) interpreted() Limits {
	l.draft, l.lowered = true, l.Depth > interpreterDepth
	l.Depth = min(l.Depth, interpreterDepth)
	return l
}

// tooDeep returns the error for a call that exceeds its depth.
func (l *Limits) tooDeep() error {
	if l.lowered {
		return fmt.Errorf("%w: a call depth of %d", ErrInterpreter, l.Depth)
	}
	return ErrDepth
}

// tooLong returns the error for a call that exceeds its wall-clock limit.
func (l *Limits) tooLong(belt time.Duration) error {
	if l.draft {
		return fmt.Errorf("%w: wall-clock limit of %v", ErrInterpreter, belt)
	}
	return fmt.Errorf("%w: wall-clock limit of %v exceeded", ErrFuel, belt)
}

// Module holds compiled or, for weir dev, interpreted code. It is safe for concurrent use.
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

	tenant    *tenant // nil unless its instances run in workers
	codeBytes int64   // that a worker needs for program
}

// Load makes a module ready from the cache, or prepares it again from the bytes that module returns.
// It is cheap if the code is loaded, because it then only verifies the image.
func (e *Engine) Load(ctx context.Context, digest string, module func() ([]byte, error), limits Limits) (*Module, error) {
	if err := checkDigest(digest); err != nil {
		return nil, err
	}
	m, err := e.openPrepared(ctx, digest)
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

// Close releases the code. Close every instance first.
func (m *Module) Close() error {
	release := m.release
	if release == nil {
		return nil
	}
	m.release = nil
	if m.tenant != nil {
		go m.tenant.unload(m) // the caller may hold a lock that other namespaces need
	}
	return errors.Join(m.image.close(), release())
}

// Functions returns the module's function types, in the order of their ABI indices.
func (m *Module) Functions() []functions.FunctionSpec { return m.Description.Functions }

// Supersede fails running and future interpreted calls with ErrInterpreter, so that they can be
// rerun with compiled code. A short call may still complete.
func (m *Module) Supersede() { m.superseded.Store(true) }

// NewInstance returns an instance that is ready for Call. log receives each line that the guest
// writes, with a log/slog level; text is valid only during the call. The error is ErrMemory if the
// allowance is exhausted. If within is nil, the instance gets an allowance of its own.
func (m *Module) NewInstance(ctx context.Context, within *Allowance, log func(level int, text []byte)) (*Instance, error) {
	if within == nil {
		within = m.limits.Allowance()
	}
	if m.tenant != nil {
		return m.newRemoteInstance(within, log)
	}
	i, err := m.instantiate(ctx, within, log)
	if errors.Is(err, errDescriptionChanged) {
		// Batches address functions and states by index. A module that registers them while ranging
		// over a map needs the hash seed of its trial run to produce the same order.
		m.pinSeed.Store(true)
		if within.served != nil {
			within.served.giveAll()
		}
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
