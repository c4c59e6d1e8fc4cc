package modulecache

import (
	"context"
	"runtime/debug"

	"github.com/weir-run/weir/functions"
)

// Precompile compiles a module to disk without loading it, and counts as a use for eviction. It
// yields to every Load that needs the compiler.
func (c *Cache) Precompile(ctx context.Context, m *functions.Module) error {
	c.mu.Lock()
	c.released[m.Digest] = true
	c.mu.Unlock()
	if c.engine.Has(m.Digest) {
		return nil
	}
	defer debug.FreeOSMemory() // as in prepare
	return c.engine.PrepareAhead(ctx, m.Digest, func() ([]byte, error) { return c.read(m.Digest) })
}
