package taskmanager

import "github.com/weir-run/weir/runtime/taskmanager/internal/batch"

// metered is an Invoker that knows what its last Call spent, in units of fuel, and before the first one what it took to begin.
type metered interface{ Fuel() int64 }

// callApart makes one guest call per function of a batch.
func (t *task) callApart(module int, b *invocation) error {
	if t.single == nil {
		t.single = new(invocation)
	}
	one := t.single
	var called [batch.MaxMessages]bool
	for i := range b.NumGroups {
		if called[i] {
			continue
		}
		one.Reset()
		for j := i; j < b.NumGroups; j++ {
			g := &b.Groups[j]
			if g.Target != b.Groups[i].Target {
				continue
			}
			called[j] = true
			for at := g.First; at >= 0; at = b.Next[at] {
				one.Add(&b.Messages[at], g.Hash)
			}
		}
		if err := t.call(module, one); err != nil {
			return err
		}
	}
	return nil
}

// callAlone leaves every message of a batch to be called by itself.
func (t *task) callAlone(b *invocation) {
	for i := range b.NumGroups {
		t.leave(b, b.Groups[i].First)
	}
}
