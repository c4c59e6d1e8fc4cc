package keyed

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
	"github.com/weir-run/weir/runtime/taskmanager/internal/scope"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// fetching is a backend that must fetch 1 MiB for each map entry. It records its largest call.
type fetching struct {
	statestore.Backend
	most int
}

func (b *fetching) FetchBytes(entries []statestore.Entry) int { return len(entries) << 20 }

func (b *fetching) Read(now int64, entries []statestore.Entry) error {
	b.most = max(b.most, b.FetchBytes(entries))
	return b.Backend.Read(now, entries)
}

func (b *fetching) Write(entries []statestore.Entry) error {
	b.most = max(b.most, b.FetchBytes(entries))
	return b.Backend.Write(entries)
}

func TestLargeMapsAreFetchedInPieces(t *testing.T) {
	const n = 100
	backend, address := &fetching{Backend: memory.New(memory.Config{To: 1})}, []byte("ann")
	st := New(&scope.Scope{Groups: 1}, backend)
	root, entries := st.root(address, 0), make([]statestore.Entry, n)
	for i := range entries {
		key := fmt.Appendf(nil, "%03d", i)
		Locate(&entries[i], &root, key, new([]byte))
		entries[i].Value, entries[i].Present = key, true
		root.Value, root.Present = functions.AppendPart(root.Value, key), true
	}
	check := func(step string, got, want int, err error) {
		t.Helper()
		if err != nil || got != want || backend.most > MaxPrefetchBytes {
			t.Fatalf("%s: %d entries, want %d; fetched %d bytes at once; error %v", step, got, want, backend.most, err)
		}
	}
	err := st.Write(append(entries, root))
	check("write", int(st.Stats().Keys), n+1, err)
	live, err := st.MapEntries(address, plan.Collection{}, 1<<20)
	check("scan", len(live), n, err)
	present := 0
	err = st.Probe(0, entries, func(*statestore.Entry) { present++ })
	check("probe", present, n, err)
	err = st.ClearMap(address, plan.Collection{}, st.Write)
	check("clear", int(st.Stats().Keys), 0, err)
}
