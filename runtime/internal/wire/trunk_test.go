package wire_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/runtime/internal/wire"
)

func TestTrunkCarriesOnlyFramesBetweenItsProcesses(t *testing.T) {
	from, to := wire.TrunkEnd(0), wire.TrunkEnd(1)
	demand := func(from, to uint16) []byte { return wire.AppendDemand(nil, from, to, attempt.Attempt, 1) }
	for name, bad := range map[string][]byte{
		"sender elsewhere":   demand(1, 3),
		"receiver elsewhere": demand(0, 2),
		"unknown task":       demand(0, 601),
		"no stamp":           wire.AppendFrame(nil, wire.FrameData, 0, 1, attempt.Attempt),
		"a task's barrier":   wire.AppendBarrier(nil, 0, 1, attempt.Attempt, wire.Barrier{}),
	} {
		synctest.Test(t, func(t *testing.T) {
			// These are too many task pairs for Exchange.
			a, b, places := twoHosts(t, &streets{pipes: true}, slices.Repeat([]string{"a", "b"}, 300)...)
			defer a.stop()
			defer b.stop()
			ax, errA := a.Trunks(attempt, "a", places)
			bx, errB := b.Trunks(attempt, "b", places)
			if err := errors.Join(errA, errB); err != nil {
				t.Fatal(err)
			}
			in, out := bx.Link(to, to, wire.NewInbox[[]byte](nil)), ax.Link(from, to, nil)
			out.Put(demand(598, 599))
			out.Put(wire.AppendBarrier(nil, uint16(from), uint16(to), attempt.Attempt, wire.Barrier{}))
			synctest.Wait()
			if !a.endpoint.Supports("b", wire.FeatureTrunks) || a.endpoint.Supports("b", "future") || a.endpoint.Supports("c", wire.FeatureTrunks) {
				t.Error("Supports does not follow the handshake")
			}
			out.Put(bad)
			synctest.Wait()
			if n := len(in.Take(nil)); n != 2 || len(bx.Broken()) == 0 {
				t.Errorf("%s: %d frames arrived, want 2 and then a broken exchange", name, n)
			}
		})
	}
}
