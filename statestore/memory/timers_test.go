package memory_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/memory"
)

// timer returns a delayed message with a token, in key group 0. A nil value makes it a delete.
func timer(function uint16, address, token string, value []byte) statestore.Entry {
	key := binary.LittleEndian.AppendUint32(nil, uint32(function)|uint32(len(address)|1<<15)<<16)
	key = append(append(key, address...), token...)
	return statestore.Entry{State: functions.DelayedState, Hash: functions.Hash(key), Key: key, Value: value, Present: value != nil}
}

// someTimer picks from a set that spans every length limit, and has more tokens than molds.
func someTimer(random *rand.Rand, of int) statestore.Entry {
	i := random.IntN(of)
	address := fmt.Sprintf("%0*d", []int{1, 16, 16, 16, 62, 63, 64, 300}[i%8], i)
	token := []string{"close", "close", "t", fmt.Sprint(i), strings.Repeat("t", 64), strings.Repeat("t", 65), ""}[i%7]
	size := []int{0, 7, 8, 14, 14, 14, 15, 16, 19, 20, 300}[random.IntN(11)]
	if random.IntN(500) == 0 {
		size = 32<<10 + random.IntN(2)
	}
	value := make([]byte, size)
	for k := range value {
		value[k] = byte(random.Uint32())
	}
	if size >= 8 {
		binary.LittleEndian.PutUint32(value[4:], 418+random.Uint32N(2))
	}
	return timer(uint16(i%3), address, token, value)
}

// apply is the reference implementation of loading blocks. It fails on a duplicate key.
func apply(t *testing.T, to map[string]string, blocks []statestore.Block) {
	t.Helper()
	for _, block := range blocks {
		seen := map[string]bool{}
		for e, err := range statestore.Entries(block.Bytes) {
			if err != nil || seen[string(e.Key)] {
				t.Fatalf("%q is twice in a block, or: %v", e.Key, err)
			}
			seen[string(e.Key)] = true
			if delete(to, string(e.Key)); e.Present {
				to[string(e.Key)] = string(e.Value)
			}
		}
	}
}

// holdsTimers checks a backend's timers by iteration, by key, by tag and by count.
func holdsTimers(t *testing.T, b *memory.Backend, want map[string]string) {
	t.Helper()
	walked, byKey, byTag := map[string]string{}, map[string]string{}, map[string]string{}
	var entries []statestore.Entry
	var tags []statestore.Tag
	var kept statestore.Kept
	for key, value := range want {
		entries = append(entries, statestore.Entry{State: functions.DelayedState, Hash: functions.Hash([]byte(key)), Key: []byte(key)})
		if tag, _ := b.Tag([]byte(key)); len(value) < 8 {
			byTag[key] = value // it has no due time to search by
		} else {
			tags = append(tags, statestore.Tag{Tag: tag, Due: int64(binary.LittleEndian.Uint64([]byte(value)))})
		}
		kept.Keys, kept.Bytes = kept.Keys+1, kept.Bytes+int64(len(key)+len(value))
	}
	if err := b.Read(1, entries); err != nil {
		t.Fatal(err)
	}
	tagged := b.ReadTagged(tags, nil)
	if err := b.Each(0, 1, func(e statestore.Entry) bool { walked[string(e.Key)] += string(e.Value); return true }); err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.Present {
			byKey[string(e.Key)] = string(e.Value)
		}
	}
	for _, e := range tagged {
		byTag[string(e.Key)] = string(e.Value)
	}
	for how, got := range map[string]map[string]string{"walked": walked, "by key": byKey, "by tag": byTag} {
		if !maps.Equal(got, want) {
			t.Fatalf("%s there are %d timers, and not the %d that were written", how, len(got), len(want))
		}
	}
	if got := b.State(functions.DelayedState); got != kept {
		t.Fatalf("%+v are counted, want %+v", got, kept)
	}
}

func TestTimersAgreeWithAMapWhileTheyGrowAndGo(t *testing.T) {
	random, config := rand.New(rand.NewPCG(5, 6)), memory.Config{To: 1, Undo: true}
	b := open(t, config)
	want := map[string]string{}
	for epoch, deletes := range []int{0, 10, 50, 100, 100, 100, 30, 0, 90, 100, 100, 10} { // percent
		before := maps.Clone(want)
		for range 100 {
			entries := make([]statestore.Entry, 100)
			for i := range entries {
				e := someTimer(random, 4000)
				if want[string(e.Key)] = string(e.Value); random.IntN(100) < deletes {
					e.Present, e.Value = false, nil
					delete(want, string(e.Key))
				}
				entries[i] = e
			}
			write(t, b, entries...)
		}
		holdsTimers(t, b, want)
		sealed := b.Seal()
		after := maps.Clone(before)
		if apply(t, after, sealed.Blocks); !maps.Equal(after, want) {
			t.Fatalf("the block of epoch %d leaves %d timers, and not the %d that were written", epoch, len(after), len(want))
		}
		if epoch%4 == 2 { // this epoch is not committed
			for _, block := range sealed.Undo() {
				if err := b.Load(0, block.Bytes); err != nil {
					t.Fatal(err)
				}
			}
			want = before
		}
		sealed.Release()
		if epoch%3 == 1 {
			next := open(t, config)
			if !next.Adopt(0, b) {
				t.Fatal("the key group is not adopted")
			}
			b = next
		}
		if epoch%5 == 1 {
			b.RestartMarks()
		}
		holdsTimers(t, b, want)
	}
}

func TestATimerThatIsSetAgainHasOneRecordThoughTheDeltaWasRewritten(t *testing.T) {
	b := open(t, memory.Config{To: 1})
	write(t, b, timer(0, "gone", "t", []byte("12345678")), timer(0, "gone", "t", nil))
	for i := range 100 { // each voids the previous record
		write(t, b, timer(0, "busy", "t", make([]byte, 10_000+i)))
	}
	write(t, b, timer(0, "gone", "t", []byte("once more")), timer(0, "busy", "t", nil))
	sealed, got := b.Seal(), map[string]string{}
	defer sealed.Release()
	apply(t, got, sealed.Blocks)
	if want := map[string]string{string(timer(0, "gone", "t", nil).Key): "once more"}; !maps.Equal(got, want) || len(sealed.Blocks[0].Bytes) > 500_000 {
		t.Errorf("the block has %q in %d bytes, want %q", got, len(sealed.Blocks[0].Bytes), want)
	}
}

// twinTimers returns deletes for two timers with the same tag, after about 80,000 tries.
func twinTimers(b *memory.Backend) (twins []statestore.Entry, tag uint32) {
	for i, seen := 0, map[uint32]int{}; ; i++ {
		e := timer(0, fmt.Sprint(i), "t", nil)
		tag, _ = b.Tag(e.Key)
		if other, ok := seen[tag]; ok {
			return []statestore.Entry{timer(0, fmt.Sprint(other), "t", nil), e}, tag
		}
		seen[tag] = i
	}
}

func set(e statestore.Entry) statestore.Entry {
	e.Present, e.Value = true, []byte("12345678")
	return e
}

func TestATagFindsAllTimersThatHaveItAndNoOthers(t *testing.T) {
	b := open(t, memory.Config{To: 1})
	twins, tag := twinTimers(b)
	write(t, b, set(twins[0]), set(twins[1]))
	for ; ; twins = twins[1:] {
		due := int64(binary.LittleEndian.Uint64([]byte("12345678")))
		// All these tags are in one bucket.
		tags := []statestore.Tag{{Tag: tag, Due: due}, {Tag: tag ^ 1<<31, Due: due}, {Tag: tag, Due: due + 1}, {Tag: tag, Due: due + 1<<32}}
		found := b.ReadTagged(tags, nil)
		if len(found) != len(twins) || tags[0].Found != len(twins) {
			t.Fatalf("%d timers are found, and %d told of; want %d", len(found), tags[0].Found, len(twins))
		}
		for _, twin := range twins {
			if !slices.ContainsFunc(found, func(e statestore.Entry) bool { return bytes.Equal(e.Key, twin.Key) }) {
				t.Fatalf("%q is not found", twin.Key)
			}
		}
		if len(twins) == 0 {
			return
		}
		write(t, b, twins[0])
	}
}

func TestATimerThatIsSetDoesNotBringBackADeletedOneWithItsTag(t *testing.T) {
	b, got := open(t, memory.Config{To: 1}), map[string]string{}
	twins, _ := twinTimers(b)
	for _, epoch := range [][]statestore.Entry{{set(twins[0])}, {twins[0], set(twins[1])}} {
		write(t, b, epoch...)
		sealed := b.Seal()
		apply(t, got, sealed.Blocks)
		sealed.Release()
	}
	if want := map[string]string{string(twins[1].Key): "12345678"}; !maps.Equal(got, want) {
		t.Errorf("the blocks have %q, want %q", got, want)
	}
}

func TestTimersTakeLittleAlsoWhenLoadedAndGiveItBack(t *testing.T) {
	const timers = 80_000
	entry := func(i int, value []byte) statestore.Entry { return timer(1, fmt.Sprintf("%016d", i), "close", value) }
	block := statestore.NewBlockWriter(0, nil)
	for i := range timers {
		e := entry(i, make([]byte, 14))
		block.Add(&e)
	}
	b := open(t, memory.Config{To: 1})
	if err := b.Load(0, block.Bytes()); err != nil {
		t.Fatal(err)
	}
	if each := b.Taken() / timers; each > 42 {
		t.Errorf("a timer takes %d bytes", each)
	}
	for i := range timers {
		if write(t, b, entry(i, nil)); i%1000 == 0 {
			b.Seal().Release()
		}
	}
	if b.Seal().Release(); b.Taken() > 256<<10 {
		t.Errorf("%d bytes are left of timers that are gone", b.Taken())
	}
}

func TestATimerWithAnExpiryIsRefused(t *testing.T) {
	e := timer(0, "a", "t", []byte("12345678"))
	e.Expires = 1
	if err := open(t, memory.Config{}).Write([]statestore.Entry{e}); err == nil {
		t.Error("it was written, and would never expire")
	}
}

func manyTimers(t *testing.T, b *memory.Backend, n int, value []byte) statestore.Sealed {
	t.Helper()
	for i := range n {
		if err := b.Write([]statestore.Entry{timer(1, fmt.Sprintf("%016d", i), "close", value)}); err != nil {
			t.Fatal(err)
		}
	}
	return b.Seal()
}

func TestABackendThatRestsGivesBackWhatTimersHaveLeft(t *testing.T) {
	const timers = 400_000
	for _, stay := range []int{0, 10} {
		b := memory.New(memory.Config{To: 1})
		defer b.Close()
		manyTimers(t, b, timers, make([]byte, 14)).Release()
		full := b.Stats().Bytes
		manyTimers(t, b, timers-stay, nil).Release()
		if err := b.Write(nil); err != nil {
			t.Fatal(err)
		}
		if s := b.Stats(); s.Keys != int64(stay) || s.Bytes > full/2 {
			t.Errorf("%d of %d timers stay in %d of %d bytes", s.Keys, stay, s.Bytes, full)
		}
	}
}

func TestTimersAreLoadedInNoMoreMemoryThanTheyTake(t *testing.T) {
	written := memory.New(memory.Config{To: 1})
	defer written.Close()
	sealed := manyTimers(t, written, 300_000, make([]byte, 14))
	defer sealed.Release()
	b := memory.New(memory.Config{To: 1, MaxBytes: 300_000 * 47})
	defer b.Close()
	if err := b.Load(0, sealed.Blocks[0].Bytes); err != nil {
		t.Error(err)
	}
}

func TestATimerIsFoundWhenItIsReadAlone(t *testing.T) {
	b := memory.New(memory.Config{To: 1})
	defer b.Close()
	manyTimers(t, b, 1, []byte("a due time")).Release()
	read := []statestore.Entry{timer(1, fmt.Sprintf("%016d", 0), "close", nil)}
	if err := b.Read(1, read); err != nil || string(read[0].Value) != "a due time" {
		t.Errorf("%q, error %v", read[0].Value, err)
	}
}
