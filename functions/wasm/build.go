package wasm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/tetratelabs/wazero/experimental"
)

// build turns a decoded module into a code directory or a draft. It runs in the compiler child,
// because it passes untrusted function bodies to wazero. It returns a *Refusal for a bad module.
func (m *module) build(dir, digest string, draft, untrusted bool) (err error) {
	plans, refusal := m.plan(pieceCost)
	if refusal != nil {
		return refusal
	}
	w := rewrite(m.optimize(plans))
	module, codeDir := w.encode(), dir
	if draft {
		codeDir = ""
	}
	p, err := newProgram(experimental.WithCompilationWorkers(unbounded, runtime.GOMAXPROCS(0)), codeDir, module, untrusted)
	if errors.As(err, new(syscall.Errno)) { // the cache's disk, not the module
		return fmt.Errorf("store the compiled code: %w; check the disk of the data directory", err)
	}
	if err != nil {
		return &Refusal{Code: Invalid, Detail: err.Error(), cause: err}
	}
	defer func() { err = errors.Join(err, p.close()) }()
	if draft {
		t, err := firstRun(unbounded, p, m, w.bakeable, nil)
		if err != nil {
			return err
		}
		t.Digest = digest
		f, err := os.Create(filepath.Join(dir, draftFile))
		if err != nil {
			return err
		}
		return writeCacheFile(f, &t.preparedMeta, t.image, module)
	}
	i, err := launchTrial(p, m, trialLimits()) // if this makes wazero panic, only the child ends
	if err != nil {
		return err
	}
	i.Close()
	if untrusted {
		return writeSkeleton(dir, w)
	}
	if err := improveCode(dir, w.signatures); err != nil {
		return fmt.Errorf("optimize the compiled code: %w", err)
	}
	return writeSkeleton(dir, w)
}

// bakeable reports whether a module is pre-initialised: it is a standard Go guest or asks for it,
// and its initialisation can change nothing but memory and numeric globals.
func (m *module) bakeable() bool {
	if !m.standard && !m.snapshot || m.passive || m.reshapes {
		return false
	}
	for _, g := range m.globals {
		if g.mutable && g.typ != typeI32 && g.typ != typeI64 && g.typ != typeF32 && g.typ != typeF64 {
			return false
		}
	}
	return true
}

// fill writes the data segments of a bakeable module.
func (m *module) fill(i *Instance) *Refusal {
	for k, s := range m.segments {
		if !i.memory.Write(s.at, s.data) {
			return &Refusal{Code: InitFailed, Where: "instantiation", Detail: fmt.Sprintf("data segment %d lies outside of the memory", k)}
		}
	}
	return nil
}

// globalValue is a guest's global after its first run, in wazero's encoding.
type globalValue struct {
	Name  string `json:"name"`
	Value uint64 `json:"value"`
}

// bake snapshots the memory and globals of an instance that has run. If instances must not share
// that state, the image holds only the data segments.
func (t *trial) bake(m *module, i *Instance) {
	memory, _ := i.memory.Read(0, i.memory.Size()) // all of it: cannot fail
	unknownRuntime := i.random.reads > 0 && len(t.Generators) < runtimeGenerators
	t.InitEach = !m.snapshot && (unknownRuntime || m.mayHoldRandomState(i))
	if t.InitEach {
		clear(memory)
		_ = m.fill(i) // it has succeeded before
	} else {
		for k, g := range m.globals {
			if g.mutable {
				name := globalName(k)
				t.Globals = append(t.Globals, globalValue{name, i.guest.ExportedGlobal(name).Get()})
			}
		}
		t.In, t.Out = i.in, i.out
	}
	t.Memory = int64(len(memory))
	t.Extents, t.image = pack(memory)
}
