package plan

import (
	"context"
	"fmt"
	"sync"

	"github.com/weir-run/weir/functions"
)

// Lazily returns a Loader whose modules are loaded for their first instance. The context of each call
// must last as long as the module is used.
func Lazily(load Loader) Loader {
	return func(ctx context.Context, m *functions.Module) (Module, error) {
		return &lazyModule{load: func() (Module, error) { return load(ctx, m) }}, nil
	}
}

type lazyModule struct {
	load func() (Module, error)

	once   sync.Once
	loaded Module
	err    error
}

func (m *lazyModule) NewInvoker(log func(level int, text []byte)) (Invoker, error) {
	m.once.Do(func() { m.loaded, m.err = m.load() })
	if m.err != nil {
		return nil, fmt.Errorf("load module: %w", m.err)
	}
	return m.loaded.NewInvoker(log)
}

func (m *lazyModule) Close() {
	if m.loaded != nil && m.err == nil {
		m.loaded.Close()
	}
}
