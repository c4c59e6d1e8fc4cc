package collections

import (
	"errors"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/batch"
	"github.com/weir-run/weir/runtime/taskmanager/internal/keyed"
	"github.com/weir-run/weir/runtime/taskmanager/internal/tasktest"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
	"github.com/weir-run/weir/statestore/memory"
)

// fixture drives a Buffer as a driver does.
type fixture struct {
	Buffer
	t      testing.TB
	call   batch.Batch
	output []statestore.Entry
}

func newFixture(t testing.TB, backend statestore.Backend, states ...functions.StateSpec) *fixture {
	t.Cleanup(func() { _ = backend.Close() })
	x, s := &fixture{t: t}, tasktest.NewScope(t, nil, states...)
	x.Buffer = New(s, keyed.New(s, backend), 1, &x.output)
	return x
}

// begin starts a call with the same number of messages for each address.
func (x *fixture) begin(messages int, addresses ...string) {
	x.call.Reset()
	for _, address := range addresses {
		key := []byte(address)
		for range messages {
			x.call.Add(&functions.Message{Key: key}, functions.Hash(key))
		}
	}
	x.Serve(&x.call, nil)
}

// commit ends a call in which so many messages of each group succeeded.
func (x *fixture) commit(done ...int) {
	x.output = x.output[:0]
	x.Resolve()
	for group, n := range done {
		if err := x.Stage(group, n); err != nil {
			x.t.Fatal(err)
		}
		x.Commit(nil, nil, group, n)
	}
	if err := errors.Join(x.Err(), x.state.Write(x.output)); err != nil {
		x.t.Fatal(err)
	}
}

func newBackend(t testing.TB, kind string) statestore.Backend {
	if kind == "disk" {
		space, err := disk.Open(t.TempDir(), disk.Config{})
		if err != nil {
			t.Fatal(err)
		}
		return space.New(0, functions.DefaultKeyGroups)
	}
	backend := memory.New(memory.Config{To: functions.DefaultKeyGroups})
	if kind == "remote" {
		return tasktest.NewRemote(backend)
	}
	return backend
}

// checkpoint ends an epoch and returns the size of its delta.
func (x *fixture) checkpoint() (size int) {
	sealed := x.state.Seal()
	defer sealed.Release()
	for _, b := range sealed.Blocks {
		size += len(b.Bytes)
	}
	return size
}
