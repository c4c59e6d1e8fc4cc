package wasm

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/base/turns"
	"github.com/weir-run/weir/internal/guest/worker"
)

const (
	// workerLinger is how long a worker stays without instances. It spans the steps of a deployment.
	workerLinger = 10 * time.Second
	// orderTimeout limits an order that runs no guest.
	orderTimeout = 30 * time.Second
	// maxReruns limits the workers that one call tries.
	maxReruns = 10
)

// tenant owns the worker of one namespace.
type tenant struct {
	config worker.Config
	secret [32]byte // its workers must not learn the engine's
	linger time.Duration
	alone  sync.Mutex // limits the namespace to one private worker

	mu     sync.Mutex // guards shared, and the users, idle and closed of all workers
	shared *tenantWorker
}

// tenantOf returns the tenant of ctx's namespace, or nil if guests run in this process.
func (e *Engine) tenantOf(ctx context.Context) *tenant {
	if !e.confined {
		return nil
	}
	name := turns.Namespace(ctx)
	n, _ := e.tenants.LoadOrStore(name, &tenant{
		config: worker.Config{Namespace: name, Memory: e.cfg.Memory, Log: e.cfg.Log},
		secret: sha256.Sum256(append(e.secret[:], name...)), linger: workerLinger,
	})
	return n.(*tenant)
}

// tenantMark precedes the hash of a namespace in the name of a prepared module.
const tenantMark = "@"

// suffix keeps what the tenant's workers produce apart in the cache. n may be nil.
func (n *tenant) suffix() string {
	if n == nil {
		return ""
	}
	return fmt.Sprintf("%s%.16x", tenantMark, sha256.Sum256([]byte(n.config.Namespace)))
}

// tenantWorker is a worker with the modules that it has loaded.
type tenantWorker struct {
	*worker.Process
	users  int
	idle   *time.Timer
	closed []*Module // still loaded, because the worker was idle; see unload
	lastID atomic.Int64

	loading sync.Mutex // guards modules
	modules map[*Module]int
}

func (n *tenant) start() (*tenantWorker, error) {
	p, err := worker.Start(n.config)
	if err != nil {
		return nil, err
	}
	return &tenantWorker{Process: p, modules: map[*Module]int{}}, nil
}

// acquire returns the namespace's worker, or a private one. The caller must release it.
func (n *tenant) acquire(private bool) (w *tenantWorker, err error) {
	var closed []*Module
	defer func() { // without the lock
		for _, m := range closed {
			w.unload(m)
		}
	}()
	n.mu.Lock()
	defer n.mu.Unlock()
	w = n.shared
	if private || w == nil || !w.Alive() {
		if w, err = n.start(); err != nil {
			return nil, err
		}
	}
	if !private {
		n.shared = w
	}
	w.users++
	closed, w.closed = w.closed, nil
	return w, nil
}

func (n *tenant) release(w *tenantWorker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w.users--
	switch {
	case w.users > 0:
	case w != n.shared:
		w.Stop()
	case w.idle == nil:
		w.idle = time.AfterFunc(n.linger, n.stopIdle)
	default:
		w.idle.Reset(n.linger)
	}
}

func (n *tenant) stopIdle() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if w := n.shared; w != nil && w.users == 0 {
		w.Stop()
		n.shared = nil
	}
}

func (e *Engine) stopIdleWorkers() {
	for _, n := range e.tenants.Range {
		n.(*tenant).stopIdle()
	}
}

// order sends an order whose response is empty.
func (w *tenantWorker) order(op, id int, body []byte, files ...*os.File) error {
	return w.Converse(orderTimeout, func(l *worker.Lane) error {
		err := l.Send(worker.Message{}.Int(op, id), body)
		if err == nil && len(files) > 0 {
			err = l.SendFiles(files...)
		}
		if err == nil {
			_, err = l.Receive(nil, 0)
		}
		return err
	})
}

// load returns the ID of a module in the worker, and sends it there first if necessary.
func (w *tenantWorker) load(m *Module) (int, error) {
	w.loading.Lock()
	defer w.loading.Unlock()
	if id, ok := w.modules[m]; ok {
		return id, nil
	}
	o := moduleOrder{preparedMeta{instanceMeta: m.instanceMeta, Code: m.codeKey}, m.limits, m.limits.belt, m.limits.extraDepth, m.secret}
	files := slices.Clone(m.program.files)
	if m.image != nil {
		o.Meta.Extents, files = m.image.extents, append(files, m.image.open)
	}
	text, err := json.Marshal(o)
	if err == nil {
		err = w.Admit(m.codeBytes)
	}
	if err != nil {
		return 0, err
	}
	id := int(w.lastID.Add(1))
	w.modules[m] = id
	w.Grant(worker.Grant{Bytes: m.codeBytes})
	if death, died := errors.AsType[*worker.Death](w.order(orderLoad, id, text, files...)); died {
		return 0, &worker.Death{Reason: death.Reason, External: true} // the module has not run yet
	}
	return id, nil
}

// unload frees a closed module in the namespace's worker. It ends with that worker at the latest.
// An idle worker keeps the module until its next use, because it will probably exit first.
func (n *tenant) unload(m *Module) {
	n.mu.Lock()
	w := n.shared
	busy := w != nil && w.users > 0
	if w != nil && !busy {
		w.closed = append(w.closed, m)
	}
	n.mu.Unlock()
	if busy {
		w.unload(m)
	}
}

func (w *tenantWorker) unload(m *Module) {
	w.loading.Lock()
	id, ok := w.modules[m]
	delete(w.modules, m)
	w.loading.Unlock()
	if ok && w.order(orderUnload, id, nil) == nil {
		w.Grant(worker.Grant{Bytes: -m.codeBytes})
	}
}

// rerun repeats work whose worker has died. Any guest in a worker may have made it crash, so the
// work then runs alone, and only a second crash is its fault.
func rerun(work func(alone bool) error) error {
	for runs, alone := 1, false; ; runs++ {
		err := work(alone)
		death, died := errors.AsType[*worker.Death](err)
		switch {
		case !died:
			return err
		case alone && !death.External:
			return &Failure{Kind: ErrTrap, Text: ErrTrap.Error() + ": " + death.Error()}
		case runs == maxReruns:
			return noWorker{death}
		}
		alone = alone || !death.External
	}
}

// noWorker is a shortage, so that a task repeats the call later and no message fails.
type noWorker struct{ last *worker.Death }

func (noWorker) Unwrap() error { return membudget.ErrShortage }

func (e noWorker) Error() string {
	return fmt.Sprintf("%d worker processes ended in a row (%s); check the host's limits on memory, processes and open files", maxReruns, e.last.Reason)
}
