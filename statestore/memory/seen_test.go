package memory_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
	"github.com/weir-run/weir/statestore/statestoretest"
)

// A Read's cached lookups must not mislead the next Write, even for a subset or moved entries.
func TestAWriteAfterAReadAgreesWithTheTwin(t *testing.T) {
	b, twin := open(t, memory.Config{}), statestoretest.NewTwin()
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 1000 {
		reads := readAlike(t, random, b, twin)
		if round%4 == 0 { // the next Write purges deleted entries, and may compact
			b.Seal().Release()
		}
		var writes []statestore.Entry
		for _, e := range reads {
			for range random.IntN(3) {
				size := random.IntN(400) - 100*(round/25%4) // alternates between growing and shrinking
				e.Value, e.Present = bytes.Repeat([]byte{byte(round)}, max(size, 0)), size >= 0
				writes = append(writes, e)
			}
		}
		if random.IntN(4) == 0 {
			random.Shuffle(len(writes), func(i, j int) { writes[i], writes[j] = writes[j], writes[i] })
		}
		write(t, b, writes...)
		if err := twin.Write(writes); err != nil {
			t.Fatal(err)
		}
	}
}

// readAlike reads some entries at random from both, and returns them.
func readAlike(t *testing.T, random *rand.Rand, b *memory.Backend, twin *statestoretest.Twin) []statestore.Entry {
	t.Helper()
	reads := make([]statestore.Entry, random.IntN(5*batch))
	for i := range reads {
		reads[i] = entry(fmt.Sprint("key of some length ", random.IntN(400)), "")
		reads[i].State, reads[i].Group = uint16(random.IntN(2)), functions.KeyGroup(random.IntN(2))
	}
	want := append([]statestore.Entry(nil), reads...)
	for some := range slices.Chunk(reads, []int{1, len(reads) + 1}[random.IntN(2)]) { // singly, or all at once
		if err := b.Read(1, some); err != nil {
			t.Fatal(err)
		}
	}
	if err := twin.Read(1, want); err != nil {
		t.Fatal(err)
	}
	for i, e := range reads {
		if e.Present != want[i].Present || !bytes.Equal(e.Value, want[i].Value) {
			t.Fatalf("%s of state %d is %d bytes, present %v, want %d, %v", e.Key, e.State, len(e.Value), e.Present, len(want[i].Value), want[i].Present)
		}
	}
	return reads
}

// Broadcast state has the same keys in every key group.
func TestAWriteOfAKeyThatWasReadInAnotherGroupGoesToItsOwn(t *testing.T) {
	b := open(t, memory.Config{})
	at := func(group functions.KeyGroup, value string) statestore.Entry {
		e := entry("the same key", value)
		e.Group = group
		return e
	}
	write(t, b, at(0, "old"), at(1, "old"), at(2, "old"))
	entries := []statestore.Entry{at(0, ""), at(1, ""), at(2, "")}
	if err := b.Read(1, entries); err != nil {
		t.Fatal(err)
	}
	write(t, b, at(0, "new"), at(2, "new"))
	if err := b.Read(1, entries); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%s %s %s", entries[0].Value, entries[1].Value, entries[2].Value); got != "new old new" {
		t.Errorf("the groups have %s, want new old new", got)
	}
}

// With a seed, Read finds the entry, not look. Another table's free count must not validate it.
func TestAnEntryOfAReseededTableThatExpiresBetweenReadAndWriteIsWrittenAnew(t *testing.T) {
	b := open(t, memory.Config{})
	reseed(t, b)
	at := func(group functions.KeyGroup, value string, expires int64) statestore.Entry {
		e := entry("key", value)
		e.Group, e.Expires = group, expires
		return e
	}
	read := func(now int64, group functions.KeyGroup) string {
		entries := []statestore.Entry{at(group, "", 0), at(0, "", 0)}
		if err := b.Read(now, entries); err != nil {
			t.Fatal(err)
		}
		return string(entries[0].Value)
	}
	write(t, b, at(collidingGroup, "old", 500), at(1, "short", 0), at(1, "so long that the entry moves", 0))
	b.Seal().Release()
	read(1, 1)
	read(1000, collidingGroup)
	write(t, b, at(collidingGroup, "new", 2000))
	if got := read(1000, collidingGroup); got != "new" {
		t.Errorf("the entry has %q, want new", got)
	}
}
