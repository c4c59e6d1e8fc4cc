package modulecache

import (
	"context"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// Guest is an instance that belongs to no task. It is the same type as jobmanager.Guest.
type Guest = interface {
	Call(in []byte, now int64, seed uint64) ([]byte, error)
	Close()
}

// Instance creates an instance of a module for the checks of a deployment. Its log is discarded.
func (c *Cache) Instance(ctx context.Context, m *functions.Module, config map[string]string) (Guest, error) {
	module, err := c.load(ctx, m)
	if err != nil {
		return nil, err
	}
	instance, err := module.NewInvoker(func(int, []byte) {})
	if err != nil {
		module.Close()
		return nil, err
	}
	instance.(interface{ serveSettings(*settings) }).serveSettings(&settings{config})
	return soleInvoker{instance, module.(*usedModule)}, nil
}

// soleInvoker releases its module when it is closed.
type soleInvoker struct {
	taskmanager.Invoker
	module *usedModule
}

func (i soleInvoker) Close() {
	i.Invoker.Close()
	i.module.cache.linger(i.module.loaded)
	i.module.Close()
}

// lingerTime covers the gaps between a dry run, its deployment and the start of the tasks.
const lingerTime = 5 * time.Second

// linger keeps an interpreted module loaded after a check. Otherwise it would be closed with its last
// user, and weir dev would load it three times per reload, and again after each trap.
func (c *Cache) linger(l *loadedModule) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.compiled.Load() != nil {
		return
	}
	if timer := c.checked[l]; timer != nil {
		timer.Reset(lingerTime)
		return
	}
	if c.checked == nil {
		c.checked = map[*loadedModule]*time.Timer{}
	}
	l.users++
	c.checked[l] = time.AfterFunc(lingerTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.endLinger(l)
	})
}

// endLinger is called with the lock held.
func (c *Cache) endLinger(l *loadedModule) {
	if timer := c.checked[l]; timer != nil {
		timer.Stop()
		delete(c.checked, l)
		c.releaseLocked(l)
	}
}

// settings is a wasm.Maps that has only the config section of a job.
type settings struct{ config map[string]string }

func (s *settings) MapGet(_, index int, name, out []byte) int {
	value, set := s.config[string(name)]
	switch {
	case index != abi.ConfigMap:
		return abi.MapUnknown
	case !set:
		return abi.MapAbsent
	case len(value) <= len(out):
		copy(out, value)
	}
	return len(value)
}

func (*settings) Begin()                                              {}
func (*settings) MapSet(_, _, _ int, _, _ []byte) int                 { return abi.MapUnknown }
func (*settings) MapDelete(_, _, _ int, _ []byte) int                 { return abi.MapUnknown }
func (*settings) MapNext(int, int, []byte, bool, []byte) (int, int64) { return abi.MapUnknown, 0 }
