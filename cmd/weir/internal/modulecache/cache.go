// Package modulecache connects the WASM engine to the TaskManager. It compiles uploaded modules,
// shares loaded ones between attempts, and evicts those that are no longer used.
package modulecache

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/internal/guest/untrusted"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// Config configures a Cache.
type Config struct {
	ModuleDir string // uploaded modules
	CodeDir   string // compiled code
	// Shared distributes modules between the processes of a cluster. It is nil for a single server.
	Shared checkpoint.Storage
	// Tiered runs modules interpreted until they are compiled. It requires Run.
	Tiered bool
	// Confined runs each namespace's modules in a worker process. Untrusted is its fallback, which turns
	// optimizations off instead. Both override Tiered.
	Confined, Untrusted bool
	// Profiled adds the names of a module's functions to the pprof labels of its calls.
	Profiled bool
	// PrepareLimit limits the time to compile a module, without the wait for its turn. The default is
	// 10 minutes.
	PrepareLimit time.Duration
	Memory       *membudget.Budget // may be nil
	Log          *slog.Logger
}

// Cache shares loaded modules between attempts. It is safe for concurrent use.
type Cache struct {
	engine   *wasm.Engine
	store    *deploy.Modules
	read     func(digest string) ([]byte, error)
	tiered   bool
	profiled bool
	confined bool
	log      *slog.Logger

	loading singleflight.Group // loads each module once, without blocking other modules
	wake    chan struct{}      // signals Run that there is work
	grown   chan struct{}      // signals the Evictor that a module was read, or that the disk is short
	short   atomic.Bool

	mu       sync.Mutex                  // guards the following fields
	loaded   map[moduleKey]*loadedModule // a module leaves with its last user; the engine keeps its code
	loads    int                         // the number of modules that were ever loaded
	released map[string]bool             // digests released since the last call of inUse
	drafts   []*wasm.Draft
	checked  map[*loadedModule]*time.Timer // each entry is one user; see linger
}

// Open opens the module store and the WASM engine.
func Open(config Config) (*Cache, error) {
	var compiler []string
	if config.Untrusted {
		compiler, config.Tiered = []string{untrusted.Mark}, false
	}
	if config.Confined {
		compiler, config.Tiered = []string{untrusted.Confined}, false
	}
	engine, err := wasm.New(wasm.Config{
		CacheDir: config.CodeDir, Log: config.Log, Drafts: config.Tiered, CompileTimeout: config.PrepareLimit, Memory: config.Memory,
		Compiler: compiler,
	})
	if err != nil {
		return nil, err
	}
	c := newCache(engine, config.Tiered, config.Log)
	c.profiled, c.confined = config.Profiled, config.Confined
	if c.store, err = deploy.OpenModules(config.ModuleDir, c.prepare); err != nil {
		return nil, errors.Join(err, engine.Close())
	}
	if config.Shared != nil {
		c.store.Share(config.Shared)
	}
	if err := c.store.AlsoSweep(engine.Sweep); err != nil {
		return nil, errors.Join(err, engine.Close())
	}
	c.read = func(digest string) ([]byte, error) {
		defer c.wakeEvictor()
		return c.store.Get(digest)
	}
	return c, nil
}

func newCache(engine *wasm.Engine, tiered bool, log *slog.Logger) *Cache {
	return &Cache{
		engine: engine, tiered: tiered, log: log, wake: make(chan struct{}, 1), grown: make(chan struct{}, 1),
		loaded: map[moduleKey]*loadedModule{}, released: map[string]bool{},
	}
}

// Store returns the store that the control API uploads modules to.
func (c *Cache) Store() *deploy.Modules { return c.store }

// Load returns a module for one attempt, which must close it.
func (c *Cache) Load(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
	if c.profiled {
		return profiled(c.load)(ctx, m)
	}
	return c.load(ctx, m)
}

// loadedModule is a module from which instances are made. users and closed are guarded by Cache.mu.
type loadedModule struct {
	key         moduleKey
	order       int // by the time of loading
	users       int
	closed      bool
	compiled    atomic.Pointer[wasm.Module] // nil while it is interpreted; set once
	interpreted *interpretedCode            // nil when it was compiled from the beginning
}

type moduleKey struct {
	digest    string
	limits    wasm.Limits
	namespace string // empty unless the module runs in that namespace's worker
}

func (c *Cache) load(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
	key := moduleKey{digest: m.Digest, limits: wasm.Limits{Memory: m.Memory, Fuel: wasm.FuelFor(m.Time)}}
	if c.confined {
		key.namespace = turns.Namespace(ctx)
	}
	for {
		if used := c.use(key, turns.Namespace(ctx)); used != nil {
			return used, nil
		}
		// Who came first may give up, and those who wait with it do not.
		shared := context.WithoutCancel(ctx)
		_, err, _ := c.loading.Do(fmt.Sprint(key), func() (any, error) {
			if c.holds(key) { // loaded since it was looked for
				return nil, nil
			}
			l, err := c.open(shared, key)
			if err != nil {
				return nil, err
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.loads++
			l.order, c.loaded[key] = c.loads, l
			return nil, nil
		})
		if err != nil {
			return nil, err
		}
	}
}

// open makes a module ready: compiled, or where that takes long and may wait, interpreted.
func (c *Cache) open(ctx context.Context, key moduleKey) (*loadedModule, error) {
	l := &loadedModule{key: key}
	var err error
	if c.tiered && !c.engine.Has(key.digest) {
		if l.interpreted, err = c.interpret(ctx, key); !errors.Is(err, wasm.ErrInterpreter) {
			return l, err
		}
	}
	module, err := c.engine.Load(ctx, key.digest, func() ([]byte, error) { return c.read(key.digest) }, key.limits)
	if err != nil {
		return nil, err
	}
	l.compiled.Store(module)
	return l, nil
}

// use takes a module that is loaded, or returns nil.
func (c *Cache) use(key moduleKey, namespace string) taskmanager.Module {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.loaded[key]
	if l == nil {
		return nil
	}
	l.users++
	c.notify()
	return &usedModule{cache: c, loaded: l, memory: c.engine.Allowance(key.limits, namespace)}
}

func (c *Cache) holds(key moduleKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.loaded[key] != nil
}

func (c *Cache) release(l *loadedModule) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked(l)
}

func (c *Cache) releaseLocked(l *loadedModule) {
	l.users--
	c.released[l.key.digest] = true
	if l.users > 0 {
		return
	}
	if l.interpreted != nil && l.interpreted.stop != nil { // nobody waits for its compiler
		l.interpreted.stop()
	}
	_ = c.closeModule(l) // what cannot be closed is lost memory, and no reason to fail the caller
}

// closeModule closes the code of a module without instances. It is called with the lock held.
func (c *Cache) closeModule(l *loadedModule) error {
	l.closed = true
	delete(c.loaded, l.key)
	var errs []error
	if module := l.compiled.Load(); module != nil {
		errs = append(errs, module.Close())
	}
	if l.interpreted != nil {
		errs = append(errs, c.closeInterpreted(l))
	}
	return errors.Join(errs...)
}

// Close closes the engine. All attempts must have closed their modules.
func (c *Cache) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range c.checked {
		c.endLinger(l)
	}
	return c.engine.Close()
}

// inUse are the digests of the modules that attempts have, or have given back since it was last asked.
func (c *Cache) inUse() map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	digests := c.released
	c.released = map[string]bool{}
	for _, l := range c.loaded {
		digests[l.key.digest] = digests[l.key.digest] || l.users > 0
	}
	return digests
}

// prepare takes an uploaded module through the deploy pipeline.
func (c *Cache) prepare(ctx context.Context, module []byte) (*functions.Description, error) {
	if c.tiered && !c.engine.Has(wasm.Digest(module)) {
		d, err := c.draft(ctx, module)
		if err == nil {
			description := d.Description // not a pointer into the draft, of which the job would keep all
			return &description, nil
		}
		if !errors.Is(err, wasm.ErrInterpreter) {
			return nil, moduleRefused(err)
		}
	}
	p, err := c.engine.Prepare(ctx, module)
	if err != nil {
		return nil, moduleRefused(err)
	}
	return &p.Description, nil
}

// moduleRefused words a refusal of the sandbox for the API; another error is the machine's.
func moduleRefused(err error) error {
	var r *wasm.Refusal
	if !errors.As(err, &r) {
		return err
	}
	const kind = "module-refused"
	return &router.Problem{Type: kind, Title: "the module was rejected", Status: http.StatusUnprocessableEntity, Detail: r.Reason(), Docs: "docs/reference/errors.md#" + kind}
}
