package windows_test

import (
	"maps"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/runtime/internal/identity"
	"github.com/weir-run/weir/sdk/abi"
)

func quietRecord(offset byte, at int64) functions.Message {
	m := record(at, "1")
	m.Ext = functions.AppendExt(functions.AppendExt(nil, tags.Quiet, nil), tags.Origin, make([]byte, 16))
	m.Ext = functions.AppendExt(m.Ext, tags.Coordinates, []byte{4: offset, 11: 0})
	return m
}

// identities reports for each queued message whether it is quiet.
func (f *fixture) identities() map[identity.ID]bool {
	all := map[identity.ID]bool{}
	for _, m := range f.Dequeue() {
		all[identity.Of(&m)] = identity.IsQuiet(m.Ext)
	}
	return all
}

func TestFiringsAndLateRecordsKeepTheirIdentities(t *testing.T) {
	run := func(restarts int64, records ...functions.Message) map[identity.ID]bool {
		f := newFixture(t, 0)
		f.Scope.Secret, f.Scope.TimeRestarts = []byte("secret"), restarts
		f.run(records...)
		f.advance(19)
		f.run(quietRecord(8, 1), quietRecord(9, 1))
		return f.identities()
	}
	a, b, c := quietRecord(0, 1), quietRecord(1, 2), quietRecord(2, 11)
	first, restarted := run(0, a, b, c), run(1, a, b, c)
	if again := run(0, c, b, a); len(first) != 4 || !maps.Equal(first, again) {
		t.Errorf("got %v, then %v", first, again)
	}
	for id, quiet := range first { // both hold only for the late records
		if _, shared := restarted[id]; shared != quiet {
			t.Errorf("quiet: %v, the same after event time has restarted: %v", quiet, shared)
		}
	}
}

func TestCountWindowsWithEqualBoundsHaveTheirOwnIdentities(t *testing.T) {
	var results [2]map[identity.ID]bool
	for i := range results {
		f := newFixture(t, 0)
		f.Scope.Secret = []byte("secret")
		f.Scope.Plan.Functions[f.Scope.Plan.IDs["t/window"]].Windows = &abi.Windows{Kind: abi.WindowCount, Size: 2, Slide: 2}
		records := []functions.Message{quietRecord(0, 1), quietRecord(1, 1), quietRecord(2, 1), quietRecord(3, 1)}
		f.run(records[:1+i]...)
		if i == 0 {
			f.run(records[1:]...)
			f.run(f.Dequeue()...)
			results[i] = f.identities()
			continue
		}
		f.run(f.Dequeue()...) // the count restarts
		results[i] = f.identities()
		f.run(records[2:]...)
		f.run(f.Dequeue()...)
		maps.Copy(results[i], f.identities())
	}
	if len(results[0]) != 2 || !maps.Equal(results[0], results[1]) {
		t.Errorf("got %v", results)
	}
}
