package statestoretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// adoptRounds is how often the groups move, alternating between one backend and two.
const adoptRounds = 6

// adopts moves key groups between backends, with pending deletes, expiring entries and values of
// all sizes. The last move is from a standby. A backend that cannot adopt loads instead.
func adopts(t *testing.T, open opener) {
	owners := []subject{{t, open.open(t)}}
	var sealed [Groups][]statestore.Block
	twin := NewTwin()
	for round := range adoptRounds {
		changed := map[string]string{}
		for i := range 300 {
			e := Entry(uint16(i%3), fmt.Sprint("a key of some length ", i), strings.Repeat("v", (i*i+round)%90*(i%7)*(i%7)*20))
			switch {
			case (i+round)%4 == 0:
				e.Present, e.Value = false, nil
			case (i+round)%4 == 1:
				continue
			case i%5 == 0:
				e.Expires = 100 * int64(round+1)
			}
			before := []statestore.Entry{deleted(e.State, string(e.Key))}
			if err := twin.Read(0, before); err != nil {
				t.Fatal(err)
			}
			if e.Present || before[0].Present {
				changed[fmt.Sprintf("%d %s", e.State, e.Key)] = string(e.Value)
			}
			owners[int(e.Group)%len(owners)].write(e)
			if err := twin.Write([]statestore.Entry{e}); err != nil {
				t.Fatal(err)
			}
		}
		entries := map[string]string{}
		for _, s := range owners {
			blocks, found := s.seal()
			for _, block := range blocks {
				sealed[block.Group] = append(sealed[block.Group], block)
			}
			for name, value := range found {
				entries[name] = strings.TrimPrefix(value, "-")
			}
		}
		if fmt.Sprint(entries) != fmt.Sprint(changed) {
			t.Fatalf("round %d: %d entries sealed, %d were changed", round, len(entries), len(changed))
		}
		owners = handOver(t, open, owners, 1+(round+1)%2, &sealed)
		sameAsTwin(t, owners, twin, 100*int64(round))
	}
	closeAll(owners)
	owners = handOver(t, open, []subject{readAhead(t, open, &sealed)}, 2, &sealed)
	catchUp(owners, &sealed)
	sameAsTwin(t, owners, twin, 100*(adoptRounds-1))
	closeAll(owners)
}

// readAhead is a backend that is only loaded, with the first half of each group's blocks.
func readAhead(t *testing.T, open opener, sealed *[Groups][]statestore.Block) subject {
	s := subject{t, open.open(t)}
	for _, blocks := range sealed {
		s.loadAll(blocks[:len(blocks)/2])
	}
	return s
}

// catchUp loads the blocks that readAhead skipped.
func catchUp(owners []subject, sealed *[Groups][]statestore.Block) {
	for group, blocks := range sealed {
		owners[group%len(owners)].loadAll(blocks[len(blocks)/2:])
	}
}

func (s subject) loadAll(blocks []statestore.Block) {
	for _, block := range blocks {
		if err := s.Load(block.Group, block.Bytes); err != nil {
			s.t.Fatal(err)
		}
	}
}

func closeAll(backends []subject) {
	for _, s := range backends {
		if err := s.Close(); err != nil {
			s.t.Errorf("close: %v", err)
		}
	}
}

// handOver moves every group to n new backends, and closes the old ones.
func handOver(t *testing.T, open opener, from []subject, n int, sealed *[Groups][]statestore.Block) (to []subject) {
	for range n {
		to = append(to, subject{t, open.open(t)})
	}
	for group := range functions.KeyGroup(Groups) {
		old, next := from[int(group)%len(from)], to[int(group)%n]
		if !next.Adopt(group, old.Backend) {
			next.loadAll(sealed[group])
			continue
		}
		if err := old.Each(group, 0, func(e statestore.Entry) bool {
			t.Errorf("%s is still in the backend that key group %d has left", e.Key, group)
			return false
		}); err != nil {
			t.Fatal(err)
		}
	}
	closeAll(from)
	return to
}

func sameAsTwin(t *testing.T, owners []subject, twin *Twin, now int64) {
	t.Helper()
	keys := int64(0)
	for _, s := range owners {
		keys += s.Stats().Keys
		if n := s.Stats().DeltaBytes; n != 0 {
			t.Errorf("an adopted group brings %d bytes of changes", n)
		}
	}
	if want := twin.Stats().Keys; keys != want {
		t.Errorf("%d keys, want %d", keys, want)
	}
	for group := range functions.KeyGroup(Groups) {
		if err := twin.Each(group, 0, func(e statestore.Entry) bool {
			want := []statestore.Entry{deleted(e.State, string(e.Key))}
			if err := twin.Read(now, want); err != nil {
				t.Fatal(err)
			}
			value := "-"
			if want[0].Present {
				value = string(want[0].Value)
			}
			if got := owners[int(group)%len(owners)].get(now, e.State, string(e.Key)); got != value {
				t.Errorf("at %d state %d of %s is %.40q, want %.40q", now, e.State, e.Key, got, value)
			}
			return !t.Failed()
		}); err != nil {
			t.Fatal(err)
		}
	}
}
