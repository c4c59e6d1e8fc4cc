package wasm

import (
	"errors"
	"fmt"

	"github.com/weir-run/weir/sdk/abi"
)

// A TypeScript module has its program in its data segments, and compiles it during initialisation.
// A large program therefore gets more fuel for that, and more memory to hold the result.
const (
	// smallScript is the size that the ordinary limits cover.
	smallScript = 1 << 20
	// scriptFuel is per byte. Libraries need about 2,000, but QuickJS's work is quadratic in the
	// number of top-level names.
	scriptFuel = 12_000
	// scriptMemory is per byte. A bundle of the TypeScript compiler needs 5.5.
	scriptMemory = 6
)

// A script is interpreted, so its calls get this multiple of the module's fuel, up to defaultFuel.
// The package yaml needs twice a job's default to parse 50 small records.
const scriptFuelFactor = 5

// script is the size in bytes of the data of a module that asks for a snapshot.
type script int64

func (m *module) script() (size script) {
	for _, s := range m.segments {
		size += script(len(s.data))
	}
	return size
}

func (s script) excess() int64 { return max(int64(s)-smallScript, 0) }

func (s script) fuel() int64 { return snapshotFuel + scriptFuel*s.excess() }

// callLimits returns the limits of a call that is not for a workflow.
func (m *Module) callLimits() Limits {
	l := m.limits
	if m.Script == 0 {
		return l
	}
	l.extraDepth = scriptDepth
	if abi.EditionOf(m.Description.Features).ScalesScriptFuel() {
		l.Fuel = max(l.Fuel, min(l.Fuel*scriptFuelFactor, defaultFuel))
		l.belt = max(l.belt, beltFor(l.Fuel))
	}
	return l
}

// memory returns an instance's limit. It at most doubles the job's, which is what quotas count.
func (s script) memory(limit int64) int64 {
	return min(limit+scriptMemory*s.excess(), 2*limit, maxMemory) / wasmPage * wasmPage
}

// explain adds the size to a failed initialisation that it may have caused.
func (s script) explain(err error) error {
	if r, ok := errors.AsType[*Refusal](err); ok && s.excess() > 0 && (errors.Is(r, ErrFuel) || errors.Is(r, ErrMemory)) {
		r.Detail = fmt.Sprintf("the bundle has %.1f MB with its source map; if it has over 10 MB of code or 10,000 top-level names, "+
			"import less or split the module: %s", float64(s)/1e6, r.Detail)
	}
	return err
}
