package memory_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
	"github.com/weir-run/weir/statestore/statestoretest"
)

func TestMemoryMeetsTheContract(t *testing.T) {
	statestoretest.Run(t, func(*testing.T) statestore.Backend {
		return memory.New(memory.Config{To: statestoretest.Groups, Undo: true})
	})
}

func open(t *testing.T, cfg memory.Config) *memory.Backend {
	b := memory.New(cfg)
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

func entry(key, value string) statestore.Entry {
	e := statestore.Entry{State: 1, Key: []byte(key), Value: []byte(value), Present: true}
	e.Hash = functions.Hash(e.Key)
	e.Group = functions.GroupOf(e.Hash, functions.DefaultKeyGroups)
	return e
}

func write(t *testing.T, b *memory.Backend, entries ...statestore.Entry) {
	t.Helper()
	if err := b.Write(entries); err != nil {
		t.Fatal(err)
	}
}

func value(t *testing.T, b *memory.Backend, key string) string {
	t.Helper()
	entries := []statestore.Entry{entry(key, "")}
	if err := b.Read(1, entries); err != nil {
		t.Fatal(err)
	}
	if !entries[0].Present {
		return "-"
	}
	return string(entries[0].Value)
}

func TestAnEpochIsTakenBackUnlessItChangesTooMuch(t *testing.T) {
	b := open(t, memory.Config{MaxBytes: 32 << 20, Undo: true})
	write(t, b, entry("large", strings.Repeat("v", 5<<20)))
	first := b.Seal()
	first.Release()
	write(t, b, entry("other", "z"), entry("large", "small"))
	second := b.Seal()
	second.Release()
	write(t, b, entry("large", "x"), entry("other", "y"), entry("new", "n"))
	third := b.Seal()
	defer third.Release()
	if first.Undo == nil || second.Undo != nil || len(second.Blocks) == 0 || third.Undo == nil {
		t.Fatalf("can be taken back: %v, %v with a large value, %v", first.Undo != nil, second.Undo != nil, third.Undo != nil)
	}
	for _, block := range third.Undo() {
		if err := b.Load(block.Group, block.Bytes); err != nil {
			t.Fatal(err)
		}
	}
	if got := value(t, b, "large") + value(t, b, "other") + value(t, b, "new"); got != "smallz-" {
		t.Errorf("taken back to %q", got)
	}
}

func TestWhoAsksForWhatWasSealedIsToldFromTheNextEpochOn(t *testing.T) {
	b, now := open(t, memory.Config{}), int64(1<<40)
	sealed := func(key string) string {
		t.Helper()
		entries := []statestore.Entry{entry(key, "")}
		known, err := b.ReadSealed(now, entries)
		switch {
		case err != nil:
			t.Fatal(err)
		case !known:
			return "unknown"
		case !entries[0].Present:
			return "-"
		}
		return string(entries[0].Value)
	}
	write(t, b, entry("rests", "1"), entry("changes", "1"))
	b.Seal().Release()
	write(t, b, entry("changes", "2"))
	if got := sealed("rests") + " " + sealed("changes"); got != "1 unknown" {
		t.Errorf("when nobody has asked: %s", got)
	}
	for _, want := range []string{"1 2 -", "1 4 1"} {
		b.Seal().Release()
		write(t, b, entry("changes", "3"), entry("new", "1"))
		write(t, b, entry("changes", "4"))
		if got := sealed("rests") + " " + sealed("changes") + " " + sealed("new"); got != want {
			t.Errorf("behind a Seal: %s, want %s", got, want)
		}
	}
	now += 60_000
	if err := b.Read(now, nil); err != nil {
		t.Fatal(err)
	}
	b.Seal().Release()
	write(t, b, entry("changes", "5"))
	if got := sealed("changes"); got != "unknown" {
		t.Errorf("when nobody has asked for a minute: %s", got)
	}
}

func TestAnEpochThatDeletesTheLastKeyIsTakenBackWhileExpiredOnesAreReclaimed(t *testing.T) {
	for keys := 100; keys < 2000; keys += 100 { // more keys make the expiry scan longer
		b, now := open(t, memory.Config{To: 1, Undo: true}), int64(0)
		turn := func(b *memory.Backend, key int, present bool) {
			e := entry(fmt.Sprint(key), "v")
			e.Group, e.Present, e.Expires = 0, present, 1<<40
			if err := b.Read(now, []statestore.Entry{e}); err != nil {
				t.Fatal(err)
			}
			write(t, b, e)
		}
		seal := func() statestore.Sealed {
			now += 4
			return b.Seal()
		}
		for key := range keys {
			turn(b, key, true)
		}
		seal().Release()
		for key := range keys - 1 {
			turn(b, key, false)
		}
		seal().Release()
		turn(b, keys-1, false)
		first := seal()
		turn(b, keys, true)
		for _, undecided := range []statestore.Sealed{seal(), first} {
			for _, block := range undecided.Undo() {
				if err := b.Load(block.Group, block.Bytes); err != nil {
					t.Fatal(err)
				}
			}
			undecided.Release()
		}
		next := open(t, memory.Config{To: 1, Undo: true})
		if !next.Adopt(0, b) {
			t.Fatal("not adopted")
		}
		now += 100
		turn(next, keys+1, true)
		if got := next.Stats().Keys; got != 2 {
			t.Errorf("%d keys, want 2", got)
		}
	}
}

func TestAnEmptyBackendTakesNothingAndAnIdleOneLittle(t *testing.T) {
	b := open(t, memory.Config{})
	if got := b.Stats(); got != (statestore.Stats{}) {
		t.Errorf("empty: %+v", got)
	}
	for i := range 1000 { // some in every key group
		write(t, b, entry(fmt.Sprint(i), "1"))
	}
	b.Seal().Release()
	if got := b.Stats(); got.Keys != 1000 || got.Bytes > 512<<10 || got.DeltaBytes != 0 {
		t.Errorf("with 1000 keys: %+v", got)
	}
}

func TestASmallKeyTakesAtMost60Bytes(t *testing.T) {
	b := open(t, memory.Config{})
	entries := make([]statestore.Entry, batch)
	for i := range entries {
		entries[i] = statestore.Entry{State: 1, Key: make([]byte, 16), Value: make([]byte, 8), Present: true}
	}
	worst := 0.0
	for n := 0; n < 1_750_000; n += batch {
		for i := range entries {
			setKey(&entries[i], uint64(n+i))
		}
		write(t, b, entries...)
		if n%(1<<14) == 0 {
			b.Seal().Release()
			if n > 1_000_000 { // unused mappings are negligible from here, and every index still doubles
				worst = max(worst, float64(b.Stats().Bytes)/float64(n))
			}
		}
	}
	t.Logf("up to %.1f bytes per key", worst)
	if worst > 60 {
		t.Errorf("up to %.1f bytes per key", worst)
	}
}

func TestMemoryOfWhatHasExpiredIsGivenBack(t *testing.T) {
	b := open(t, memory.Config{})
	entries := make([]statestore.Entry, batch)
	for n := range 400_000 / batch {
		for i := range entries {
			entries[i] = statestore.Entry{State: 1, Key: make([]byte, 16), Value: make([]byte, 8), Present: true, Expires: 1000}
			setKey(&entries[i], uint64(n*batch+i))
		}
		write(t, b, entries...)
	}
	b.Seal().Release()
	full := b.Stats()
	for now := int64(1000); now < 60_000; now += 100 {
		if err := b.Read(now, nil); err != nil {
			t.Fatal(err)
		}
		write(t, b, entry("tick", fmt.Sprint(now)))
		b.Seal().Release()
	}
	if got := b.Stats(); got.Keys != 1 || got.Bytes > full.Bytes/4 {
		t.Errorf("a minute later %d bytes for %d keys, and before %d for %d", got.Bytes, got.Keys, full.Bytes, full.Keys)
	}
	write(t, b, entries...) // into tables that were freed
	if got := value(t, b, string(entries[0].Key)); got != string(entries[0].Value) {
		t.Errorf("written again: %q", got)
	}
}

func TestReadAndWriteDoNotAllocate(t *testing.T) {
	b := open(t, memory.Config{})
	entries := fill(t, b, 10_000, 0)
	for name, run := range map[string]func() error{
		"read":  func() error { return b.Read(1, entries) },
		"write": func() error { return b.Write(entries) },
	} {
		if allocs := testing.AllocsPerRun(100, func() {
			if err := run(); err != nil {
				t.Fatal(err)
			}
		}); allocs != 0 {
			t.Errorf("%s: %v allocations a batch", name, allocs)
		}
	}
}

func TestBeyondItsLimitABackendIsFull(t *testing.T) {
	b := open(t, memory.Config{MaxBytes: 1 << 20})
	var err error
	n := 0
	for ; err == nil && n < 1_000_000; n++ {
		err = b.Write([]statestore.Entry{entry(fmt.Sprintf("%016d", n), "12345678")})
	}
	if !errors.Is(err, statestore.ErrFull) {
		t.Fatalf("after %d keys: %v", n, err)
	}
	if got := b.Stats().Bytes; got > 1<<20 || n < 5000 {
		t.Errorf("%d bytes for %d keys", got, n)
	}
}

func TestAKeyGroupOfAnotherTaskIsRefused(t *testing.T) {
	b := open(t, memory.Config{From: 4, To: 8})
	for group, fine := range map[functions.KeyGroup]bool{0: false, 3: false, 4: true, 7: true, 8: false, 32767: false} {
		e := entry("ann", "1")
		e.Group = group
		block := statestore.NewBlockWriter(group, nil)
		block.Add(&e)
		for call, err := range map[string]error{
			"load":  b.Load(group, block.Bytes()),
			"read":  b.Read(1, []statestore.Entry{e}),
			"write": b.Write([]statestore.Entry{e}),
			"each":  b.Each(group, 1, func(statestore.Entry) bool { return true }),
		} {
			if (err == nil) != fine {
				t.Errorf("%s of key group %d: %v", call, group, err)
			}
		}
	}
}

const collidingGroup = 3

// reseed forces collidingGroup's table to reseed. Each key that it writes is its own value.
func reseed(t *testing.T, b *memory.Backend) (keys []string) {
	for i := 0; len(keys) < 3000; i++ {
		key := fmt.Sprint("chosen ", i)
		if functions.Hash([]byte(key))>>54 == 0 { // the same home slot
			keys = append(keys, key)
		}
	}
	for _, key := range keys {
		e := entry(key, key)
		e.Group = collidingGroup
		write(t, b, e)
	}
	if n := b.Reseeded(); n != 1 {
		t.Fatalf("%d tables have a seed", n)
	}
	return keys
}

func TestKeysChosenToCollideMakeTheTableReseed(t *testing.T) {
	b := open(t, memory.Config{})
	keys := reseed(t, b)
	b.Seal().Release()
	for i, key := range keys {
		e := []statestore.Entry{entry(key, "")}
		e[0].Group = collidingGroup
		if i%2 == 0 {
			e[0].Present = false
			write(t, b, e...)
		}
		if err := b.Read(1, e); err != nil || e[0].Present != (i%2 == 1) || e[0].Present && string(e[0].Value) != key {
			t.Fatalf("%s reads %q, present %v, error %v", key, e[0].Value, e[0].Present, err)
		}
	}
}

func TestMarksStartAgainWithoutMixingRecords(t *testing.T) {
	b := open(t, memory.Config{})
	for i := range 100 {
		write(t, b, entry(fmt.Sprint(i), "before"))
	}
	b.Seal().Release()
	b.RestartMarks()
	for i := range 100 {
		write(t, b, entry(fmt.Sprint(i), fmt.Sprint("after ", i%10)), entry(fmt.Sprint(i), "the last"))
	}
	sealed := b.Seal()
	defer sealed.Release()
	n := 0
	for _, block := range sealed.Blocks {
		for e, err := range statestore.Entries(block.Bytes) {
			if err != nil || string(e.Value) != "the last" {
				t.Fatalf("%s is %q, error %v", e.Key, e.Value, err)
			}
			n++
		}
	}
	if n != 100 {
		t.Errorf("%d entries sealed", n)
	}
}

func TestExpiredEntriesAreReclaimedAsOthersCome(t *testing.T) {
	b := open(t, memory.Config{})
	if err := b.Read(0, nil); err != nil {
		t.Fatal(err)
	}
	for i := range 100_000 {
		now := int64(i)
		if err := b.Read(now, nil); err != nil {
			t.Fatal(err)
		}
		e := entry(fmt.Sprint(i), "1")
		e.Expires = now + 1000
		write(t, b, e)
		if i%100 == 0 {
			b.Seal().Release()
		}
	}
	if keys := b.Stats().Keys; keys > 20_000 {
		t.Errorf("%d entries are kept, 1000 are alive", keys)
	}
	if got := value(t, b, "99999"); got != "1" {
		t.Errorf("one alive reads %q", got)
	}
}

// Each history keeps few bytes alive, and would far exceed the limit if it leaked the rest.
func TestMemoryIsUsedAgain(t *testing.T) {
	const key = "a key that several states share"
	put := func(b *memory.Backend, state uint16, key string, size int) {
		e := entry(key, strings.Repeat("v", max(size, 0)))
		e.State, e.Group = state, 3
		if e.Present = size >= 0; !e.Present {
			e.Value = nil
		}
		write(t, b, e)
	}
	for name, test := range map[string]struct {
		limit int64
		run   func(b *memory.Backend, round int)
	}{
		"values that all grow": {8 << 20, func(b *memory.Backend, round int) {
			for i := range 1000 {
				put(b, uint16(i%3), fmt.Sprint(key, i/3), 20*round)
			}
		}},
		"keys that come and go": {4 << 20, func(b *memory.Backend, round int) {
			for i := range 1000 {
				put(b, uint16(i%3), fmt.Sprint(key, round, i/3), 100)
				put(b, uint16(i%3), fmt.Sprint(key, round-1, i/3), -1)
			}
		}},
		"large values that change": {8 << 20, func(b *memory.Backend, round int) {
			put(b, 1, key, 100_000+round*10_000)
			put(b, 2, key, 40_000)
			put(b, 2, key, round%2*50_000)
		}},
		"large values that go": {32 << 20, func(b *memory.Backend, round int) {
			size := -1
			if round < 3 {
				size = 1 << 20
			}
			for i := range 40 {
				put(b, 1, fmt.Sprint(i), size)
			}
		}},
	} {
		b := open(t, memory.Config{})
		twin := statestoretest.NewTwin()
		for round := range 60 {
			test.run(b, round)
			sealed := b.Seal()
			for _, block := range sealed.Blocks {
				if err := twin.Load(block.Group, block.Bytes); err != nil {
					t.Fatal(err)
				}
			}
			sealed.Release()
		}
		if got := b.Stats().Bytes; got > test.limit {
			t.Errorf("%s: %d bytes", name, got)
		}
		if got, want := b.Stats().Keys, twin.Stats().Keys; got != want {
			t.Errorf("%s: %d keys, want %d", name, got, want)
		}
		if err := twin.Each(3, 1, func(want statestore.Entry) bool {
			got := []statestore.Entry{want}
			if err := b.Read(1, got); err != nil || !got[0].Present || string(got[0].Value) != string(want.Value) {
				t.Errorf("%s: %s of state %d is %d bytes, present %v, error %v", name, want.Key, want.State, len(got[0].Value), got[0].Present, err)
			}
			return !t.Failed()
		}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestASealedEpochIsWhatWasWrittenHoweverOftenItChanged(t *testing.T) {
	b := open(t, memory.Config{})
	for i := range 3000 { // void records far outweigh the rest
		write(t, b, entry("hot", strings.Repeat("v", i%700)), entry("cold", "1"))
	}
	sealed := b.Seal()
	defer sealed.Release()
	total := 0
	for _, block := range sealed.Blocks {
		total += len(block.Bytes)
	}
	if total > 256<<10 {
		t.Errorf("%d bytes sealed for two keys", total)
	}
}

func TestKeysWithOneHashAreToldApartInABatch(t *testing.T) {
	b := open(t, memory.Config{})
	alike := func(values ...string) (entries []statestore.Entry) {
		for i, key := range []string{"ann", "bob", "cyd"}[:len(values)] {
			e := entry(key, values[i])
			e.Hash, e.Group = 7<<40, 0
			entries = append(entries, e)
		}
		return entries
	}
	for _, values := range [][]string{{"1", "2"}, {"3", "4"}} {
		write(t, b, alike(values...)...)
		read := alike("", "", "")
		if err := b.Read(1, read); err != nil || string(read[0].Value) != values[0] || string(read[1].Value) != values[1] || read[2].Present {
			t.Fatalf("%q are read as %+v, error %v", values, read, err)
		}
	}
}
