package wasm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Draft is a module that has passed the deploy pipeline with wazero's interpreter, which takes a fraction of the
// compiler's time: validated, metered, tried and pre-initialised like any other. It is in memory only, some 10 MB for a
// standard-Go guest, and never in the cache: what is there is compiled.
type Draft struct {
	Prepared
	meta          preparedMeta
	image, module []byte
}

// draftFile is a draft child's result: a cacheFile whose payload is the image and the module.
const draftFile = "draft"

// errNoDrafts is the answer of a server: figures and limits hold for compiled code.
var errNoDrafts = errors.New("wasm: interpreted code is disabled in this engine")

// Draft takes a module through the pipeline without compiling it. Refusals are those of Prepare, but for one: when the error
// is ErrInterpreter the interpreter cannot tell, or Prepare is faster.
// An engine without Config.Drafts makes none.
func (e *Engine) Draft(ctx context.Context, module []byte) (*Draft, error) {
	if !e.cfg.Drafts {
		return nil, errNoDrafts
	}
	if len(module) > MaxModuleBytes {
		return nil, tooLarge(module)
	}
	m, refusal := decode(module)
	if refusal != nil { // most damaged files need no child
		refusal.shorten()
		return nil, refusal
	}
	if e.sharesCompiledCode(m, module) {
		return nil, fmt.Errorf("%w: the module's code is already compiled", ErrInterpreter)
	}
	release, err := e.draft.Take(ctx)
	if err != nil {
		return nil, fmt.Errorf("interpret module: %w", err)
	}
	defer release()
	began, digest, d := time.Now(), Digest(module), &Draft{}
	err = e.timed(ctx, func(ctx context.Context) error {
		return e.inChild(ctx, module, func(dir string) error { return d.adopt(dir, digest) }, draftMark)
	})
	if err != nil {
		return nil, err
	}
	e.cfg.Log.Info("module drafted", "module", digest, "bytes", len(module), "standard_go", d.Standard, "took", time.Since(began))
	return d, nil
}

// adopt takes the one result of a child that interprets.
func (d *Draft) adopt(dir, digest string) error {
	payload, err := readCacheFile(filepath.Join(dir, draftFile), &d.meta)
	if err != nil {
		return fmt.Errorf("interpret module: %w", err)
	}
	size := d.meta.imageBytes()
	if d.meta.Digest != digest || size < 0 || size > int64(len(payload)) {
		return fmt.Errorf("interpret module %s: the child prepared %s", digest, d.meta.Digest)
	}
	d.Prepared, d.image, d.module = d.meta.Prepared, payload[:size], payload[size:]
	return nil
}

// Interpret makes a draft ready to run, in the interpreter. Its instances answer as those of compiled code do, for the same
// fuel, ten to a hundred times slower; where they cannot, they end with ErrInterpreter.
func (e *Engine) Interpret(ctx context.Context, d *Draft, limits Limits) (*Module, error) {
	if !e.cfg.Drafts {
		return nil, errNoDrafts
	}
	p, err := newProgram(ctx, "", d.module, false)
	if err != nil {
		return nil, fmt.Errorf("load module %s: %w", d.Digest, err)
	}
	return &Module{
		instanceMeta: d.meta.instanceMeta, program: p, release: p.close, image: &image{extents: d.meta.Extents, data: d.image},
		limits: limits.withDefaults().interpreted(), secret: e.secret,
	}, nil
}

// Has says whether the cache holds a module, so that Load need not prepare it.
func (e *Engine) Has(digest string) bool {
	if checkDigest(digest) != nil {
		return false
	}
	_, err := os.Stat(e.preparedPath(digest))
	return err == nil
}
