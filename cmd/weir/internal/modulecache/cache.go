// Package modulecache connects the WASM engine to the TaskManager. It compiles uploaded modules,
// shares loaded ones between attempts, and evicts those that are no longer used.
package modulecache

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// keptModules is the number of unused modules that stay loaded. It saves a restarted job the 60 to
// 90 ms that loading a Go module takes.
const keptModules = 4

// Config configures a Cache.
type Config struct {
	ModuleDir string // uploaded modules
	CodeDir   string // compiled code
	// Shared distributes modules between the processes of a cluster. It is nil for a single server.
	Shared checkpoint.Storage
	// Tiered runs modules interpreted until they are compiled. It requires Run.
	Tiered bool
	// Profiled adds the names of a module's functions to the pprof labels of its calls.
	Profiled bool
	// PrepareLimit limits the time to compile an uploaded module. The default is one minute.
	PrepareLimit time.Duration
	Log          *slog.Logger
}

// Cache shares loaded modules between attempts. It is safe for concurrent use.
type Cache struct {
	engine   *wasm.Engine
	store    *deploy.Modules
	read     func(digest string) ([]byte, error)
	tiered   bool
	profiled bool
	limit    time.Duration // of prepare
	log      *slog.Logger

	loading singleflight.Group // loads each module once, without blocking other modules
	wake    chan struct{}      // signals Run that there is work

	mu       sync.Mutex // guards the following fields
	loaded   []*loadedModule
	released map[string]bool // digests released since the last call of inUse
	drafts   []*wasm.Draft
	checked  map[*loadedModule]*time.Timer // each entry is one user; see linger
	swept    bool                          // interpreted code was closed, and its memory is not yet returned to the OS
}

// Open opens the module store and the WASM engine.
func Open(config Config) (*Cache, error) {
	engine, err := wasm.New(wasm.Config{CacheDir: config.CodeDir, Log: config.Log, Drafts: config.Tiered, CompileTimeout: config.PrepareLimit})
	if err != nil {
		return nil, err
	}
	c := newCache(engine, config.Tiered, config.Log)
	c.limit, c.profiled = cmp.Or(config.PrepareLimit, prepareLimit), config.Profiled
	if c.store, err = deploy.OpenModules(config.ModuleDir, c.prepare); err != nil {
		return nil, errors.Join(err, engine.Close())
	}
	if config.Shared != nil {
		c.store.Share(config.Shared)
	}
	if err := c.store.AlsoSweep(engine.Sweep); err != nil {
		return nil, errors.Join(err, engine.Close())
	}
	c.read = c.store.Get
	return c, nil
}

func newCache(engine *wasm.Engine, tiered bool, log *slog.Logger) *Cache {
	return &Cache{engine: engine, tiered: tiered, log: log, released: map[string]bool{}, wake: make(chan struct{}, 1)}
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
	users       int
	closed      bool
	compiled    atomic.Pointer[wasm.Module] // nil while it is interpreted; set once
	interpreted *interpretedCode            // nil when it was compiled from the beginning
}

type moduleKey struct {
	digest string
	limits wasm.Limits
}

func (c *Cache) load(ctx context.Context, m *functions.Module) (taskmanager.Module, error) {
	key := moduleKey{digest: m.Digest, limits: wasm.Limits{Memory: m.Memory, Fuel: wasm.FuelFor(m.Time)}}
	for {
		if used := c.use(key); used != nil {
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
			c.loaded = append(c.loaded, l)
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
	debug.FreeOSMemory() // as in prepare: decoding leaves as much
	return l, nil
}

// use takes a module that is loaded, or returns nil.
func (c *Cache) use(key moduleKey) taskmanager.Module {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.find(key)
	if l == nil {
		return nil
	}
	l.users++
	c.notify()
	return &usedModule{cache: c, loaded: l, memory: l.key.limits.Allowance()}
}

func (c *Cache) holds(key moduleKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.find(key) != nil
}

// find is called with the lock held.
func (c *Cache) find(key moduleKey) *loadedModule {
	at := slices.IndexFunc(c.loaded, func(l *loadedModule) bool { return l.key == key })
	if at < 0 {
		return nil
	}
	return c.loaded[at]
}

func (c *Cache) release(l *loadedModule) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked(l)
}

func (c *Cache) releaseLocked(l *loadedModule) {
	l.users--
	c.released[l.key.digest] = true
	if l.users == 0 && l.compiled.Load() == nil {
		// Nobody waits for its compiler, and it is as large as ten that are compiled.
		if l.interpreted.stop != nil {
			l.interpreted.stop()
		}
		c.loaded = slices.DeleteFunc(c.loaded, func(other *loadedModule) bool { return other == l })
		_ = c.closeModule(l) // as below
	}
	_ = c.trim(keptModules) // what cannot be closed is lost memory, and no reason to fail who goes
}

// closeModule closes the code of a module without instances. It is called with the lock held.
func (c *Cache) closeModule(l *loadedModule) error {
	l.closed = true
	var errs []error
	if module := l.compiled.Load(); module != nil {
		errs = append(errs, module.Close())
	}
	if l.interpreted != nil {
		errs = append(errs, c.closeInterpreted(l))
	}
	return errors.Join(errs...)
}

// trim closes unused modules, the oldest first, until no more than keep are left of them.
func (c *Cache) trim(keep int) error {
	unused := 0
	for _, l := range c.loaded {
		if l.users == 0 {
			unused++
		}
	}
	var errs []error
	c.loaded = slices.DeleteFunc(c.loaded, func(l *loadedModule) bool {
		if l.users > 0 || unused <= keep {
			return false
		}
		unused--
		errs = append(errs, c.closeModule(l))
		return true
	})
	return errors.Join(errs...)
}

// Close closes the engine. All attempts must have closed their modules.
func (c *Cache) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range c.checked {
		c.endLinger(l)
	}
	return errors.Join(c.trim(0), c.engine.Close())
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

// prepareLimit bounds how long a deployment waits for its module.
const prepareLimit = time.Minute

// prepare takes an uploaded module through the deploy pipeline.
func (c *Cache) prepare(ctx context.Context, module []byte) (*functions.Description, error) {
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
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
	// The module and its image leave some 20 MB of garbage: it goes back to the system at once, and not in the minutes that
	// the runtime would take.
	defer debug.FreeOSMemory()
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
	return &router.Problem{Type: kind, Title: "the module was rejected", Status: http.StatusUnprocessableEntity, Detail: r.Reason(), Docs: "docs/errors.md#" + kind}
}
