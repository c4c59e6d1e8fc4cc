package wasm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/tetratelabs/wazero"
)

// Meter decodes, plans and rewrites a module, without wazero.
func Meter(b []byte) ([]byte, error) {
	m, refusal := decode(b)
	if refusal != nil {
		return nil, refusal
	}
	plans, refusal := m.plan(pieceCost)
	if refusal != nil {
		return nil, refusal
	}
	return rewrite(m, plans).encode(), nil
}

// CheckMetered holds a module that is not refused here to what rewrite says: wazero takes it metered exactly when it takes
// it as it was read.
func CheckMetered(b []byte) error {
	out, err := Meter(b)
	if err != nil {
		return nil // refused, which is fine
	}
	m, _ := decode(b)
	before, after := validate(m.canonical()), validate(out)
	if (before == nil) != (after == nil) {
		return fmt.Errorf("as it was read: %v; metered: %v\n%x", before, after, b)
	}
	return nil
}

// SameButForCode compares a draft with what the cache holds of the module: all but the compiled code is the same.
func SameButForCode(e *Engine, d *Draft, digest string) error {
	var meta preparedMeta
	image, err := readCacheFile(e.preparedPath(digest), &meta)
	if err != nil {
		return err
	}
	if !bytes.Equal(d.image, image) {
		return fmt.Errorf("the image of %d bytes differs from the draft's of %d", len(image), len(d.image))
	}
	meta.Code = ""
	if !reflect.DeepEqual(d.meta, meta) || !reflect.DeepEqual(d.Prepared, meta.Prepared) {
		return fmt.Errorf("compiled: %+v\ndraft: %+v", meta, d.meta)
	}
	return nil
}

// Unhurried has only fuel end a call: on a busy machine a thread may rest for longer than the belt.
func Unhurried(l Limits) Limits {
	l.belt = time.Hour
	return l
}

// RaceEnabled says that the race detector is built in.
const RaceEnabled = raceEnabled

// validate has wazero check a module, in its interpreter, which is ten times faster to compile.
func validate(b []byte) error {
	ctx := context.Background()
	rt := wazero.NewRuntimeWithConfig(ctx, runtimeConfig(wazero.NewRuntimeConfigInterpreter()))
	_, err := rt.CompileModule(ctx, b)
	return errors.Join(err, rt.Close(ctx))
}

// AsksAtOnce says that a module which is not refused has bulk instructions or calls the host: these are charged first, whatever they ask for.
func AsksAtOnce(b []byte) bool {
	m, _ := decode(b)
	plans, _ := m.plan(pieceCost)
	return len(m.imports) > 0 || slices.ContainsFunc(plans, func(p plan) bool { return p.bulk })
}

// OptimizedShare returns the share of a module's functions whose control flow goopt recovers.
func OptimizedShare(b []byte) float64 {
	m, _ := decode(b)
	optimized, _ := m.optimize(nil)
	n := 0
	for _, b := range optimized.bodies {
		if b.freeLocals > 0 && b.code[0] == opGlobalGet { // a stack guard starts with a local.get
			n++
		}
	}
	return float64(n) / float64(len(m.bodies))
}

// SameProgram reports whether two modules run the same loaded code.
func SameProgram(a, b *Module) bool { return a.program == b.program }

// UnusedCode returns the bytes of code that are loaded without a user.
func UnusedCode(e *Engine) int64 {
	e.codes.mu.Lock()
	defer e.codes.mu.Unlock()
	return e.codes.unusedBytes
}
