package statestoretest

import (
	"fmt"
	"testing"

	"github.com/weir-run/weir/statestore"
)

// reclaims checks that expired entries are freed as epochs pass, without being accessed and without
// appearing in a delta. Time advances through the calls of Read.
func reclaims(t *testing.T, open opener) { givesBack(t, open.backend()) }

// forgetsTheFuture checks the same after the clock was an hour ahead for one epoch.
func forgetsTheFuture(t *testing.T, open opener) {
	s := open.backend()
	s.get(3_600_000, 2, "tick")
	s.write(Entry(2, "tick", ""))
	s.Seal().Release()
	s.get(1, 2, "tick")
	givesBack(t, s)
}

func givesBack(t *testing.T, s subject) {
	const keys, epoch = 20_000, 1000
	batch := make([]statestore.Entry, 0, epoch)
	for i := range keys {
		e := Entry(1, fmt.Sprint("key ", i), "a value")
		if i%10 > 0 {
			e.Expires = 1000
		}
		if batch = append(batch, e); len(batch) == epoch {
			s.write(batch...)
			s.Seal().Release()
			batch = batch[:0]
		}
	}
	if b, ok := s.Backend.(interface{ Settle() }); ok { // background writes do not follow the simulated time
		b.Settle()
	}
	tick := Entry(2, "tick", "")
	for now := int64(100); now < 100_000 && s.Stats().Keys > keys/10+1; now += 100 {
		if err := s.Read(now, []statestore.Entry{tick}); err != nil {
			t.Fatal(err)
		}
		tick.Value = fmt.Append(nil, now)
		s.write(tick)
		if _, entries := s.seal(); len(entries) != 1 {
			t.Fatalf("what has expired is in the delta: %d entries", len(entries))
		}
		if got := s.Stats().Keys; now < 1000 && got != keys+1 {
			t.Fatalf("%d ms before the first expires there are %d keys of %d", 1000-now, got, keys+1)
		}
	}
	if got := s.Stats().Keys; got != keys/10+1 {
		t.Errorf("99 seconds later there are %d keys of %d, of which a tenth stays", got, keys)
	}
	for i := 0; i < keys; i += 10 {
		s.want(1, fmt.Sprint("key ", i), "a value")
	}
}
