package modulecache

import (
	"context"

	"github.com/weir-run/weir/functions"
)

// Precompile compiles a module to disk, and counts as a use for eviction. It
// yields to every Load that needs the compiler.
func (c *Cache) Precompile(ctx context.Context, m *functions.Module) error {
	c.mu.Lock()
	c.released[m.Digest] = true
	c.mu.Unlock()
	return c.engine.PrepareAhead(ctx, m.Digest, func() ([]byte, error) { return c.read(m.Digest) })
}
