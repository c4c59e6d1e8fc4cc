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

// CheckMetered checks that wazero accepts both the metered and the original module, or neither.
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

// SameButForCode checks that a draft equals the cached module, except for the compiled code.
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

// Unhurried lifts the wall-clock limit, which a busy machine could hit, so only fuel ends a call.
func Unhurried(l Limits) Limits {
	l.belt = time.Hour
	return l
}

const RaceEnabled = raceEnabled

// validate checks a module with wazero's interpreter, which loads it 10 times faster.
func validate(b []byte) error {
	ctx := context.Background()
	rt := wazero.NewRuntimeWithConfig(ctx, runtimeConfig(wazero.NewRuntimeConfigInterpreter()))
	_, err := rt.CompileModule(ctx, b)
	return errors.Join(err, rt.Close(ctx))
}

// AsksAtOnce reports whether a valid module has bulk instructions or host calls. Those are charged
// in advance, however much they request.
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
