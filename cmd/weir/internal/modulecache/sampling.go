package modulecache

import (
	"time"

	"github.com/weir-run/weir/functions/wasm"
)

// sampler has the methods by which a TaskManager profiles a module's guests.
type sampler interface {
	StartProfile(lease time.Duration)
	EndProfile() func(add func([]string, int64, time.Duration)) error
}

// StartProfile samples this attempt's instances until EndProfile, or until the lease expires. Other
// jobs that run the same module are not sampled.
func (u *usedModule) StartProfile(lease time.Duration) {
	p := new(wasm.Profile)
	u.profile.Store(p)
	time.AfterFunc(lease, func() { u.profile.CompareAndSwap(p, nil) })
}

// EndProfile stops sampling. Its result reads the module for its function names, and passes each
// call stack to add.
func (u *usedModule) EndProfile() func(add func([]string, int64, time.Duration)) error {
	p := u.profile.Swap(nil)
	return func(add func([]string, int64, time.Duration)) error {
		module, err := u.cache.read(u.loaded.key.digest)
		if err == nil && p != nil {
			for _, s := range p.Take(module) {
				add(s.Stack, s.Count, s.Time)
			}
		}
		return err
	}
}

func (i *invoker) call(in []byte) ([]byte, error) {
	if p := i.profile.Load(); p != nil {
		return i.instance.CallProfiled(in, p)
	}
	return i.instance.Call(in)
}
