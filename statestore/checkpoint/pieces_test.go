package checkpoint_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// withFree returns a context whose work has so much memory.
func withFree(t *testing.T, free int64) context.Context {
	config := membudget.Config{Limit: 64 << 20, Free: func() int64 { return free }, Log: slog.New(slog.DiscardHandler)}
	return membudget.New(config).ChargeToProcess(t.Context())
}

// hotDeltas writes deltas of about 2 MB to key group 0. They add, replace and delete entries, some of
// which expire, and each has one key twice.
func hotDeltas(t *testing.T, storage checkpoint.Storage, n int) (refs []checkpoint.FileRef) {
	for epoch := range n {
		block := statestore.NewBlockWriter(0, nil)
		for i := range 41 {
			e := statestore.Entry{State: uint16(1 + i%2), Key: fmt.Append(nil, 15*epoch+i%40/2), Present: (i+epoch)%7 != 0}
			e.Value = []byte(fmt.Sprint(epoch, i) + strings.Repeat("x", 50_000))
			if i%11 == 3 {
				e.Expires = int64(10 * (epoch + 1))
			}
			block.Add(&e)
		}
		refs = append(refs, deltaOf(t, storage, epoch, block))
	}
	return refs
}

func deltaOf(t *testing.T, storage checkpoint.Storage, epoch int, block *statestore.BlockWriter) checkpoint.FileRef {
	ref := checkpoint.FileRef{Name: fmt.Sprint("delta-", epoch), Number: uint64(epoch + 1)}
	err := storage.Create(t.Context(), ref.Name, func(out io.Writer) error {
		w := checkpoint.NewWriter(out)
		return errors.Join(w.Section(checkpoint.KindDelta, 0, 0, "", block.Bytes()), w.Close(&ref))
	})
	if err != nil {
		t.Fatal(err)
	}
	return ref
}

// entriesOf returns the entries of a compacted file, including deletes, and the size of its largest block.
func entriesOf(t *testing.T, storage checkpoint.Storage, ref checkpoint.FileRef) (all map[string]string, largest int) {
	all = map[string]string{}
	file, err := checkpoint.OpenSnapshot(t.Context(), storage, ref)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for _, section := range file.Sections() {
		block, err := file.Read(section)
		if err != nil {
			t.Fatal(err)
		}
		largest = max(largest, len(block))
		for e, err := range statestore.Entries(block) {
			name := fmt.Sprint(e.State, " ", string(e.Key))
			if err != nil || all[name] != "" {
				t.Fatalf("%s: entry %s is repeated or damaged: %v", ref.Name, name, err)
			}
			all[name] = fmt.Sprintf("%v %d %d %.8s", e.Present, e.Expires, len(e.Value), e.Value)
		}
	}
	return all, largest
}

func TestAKeyGroupLargerThanTheFreeMemoryIsCompactedInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const free, now = 24 << 20, 100
		storage := &checkpoint.MemoryStorage{}
		deltas := hotDeltas(t, storage, 24)
		compact := func(ctx context.Context, name string) []checkpoint.FileRef {
			first, err1 := checkpoint.FoldFiles(ctx, storage, name+"-first", nil, deltas[:12], 0, 1, now/2)
			merged, err2 := checkpoint.MergeFiles(ctx, storage, name+"-merged", deltas[12:20], 0, 1)
			base, err3 := checkpoint.FoldFiles(ctx, storage, name, []checkpoint.FileRef{first}, append([]checkpoint.FileRef{merged}, deltas[20:]...), 0, 1, now)
			if err := errors.Join(err1, err2, err3); err != nil {
				t.Fatal(err)
			}
			return []checkpoint.FileRef{first, merged, base}
		}
		whole, pieces := compact(t.Context(), "whole"), compact(withFree(t, free), "pieces")
		for i := range whole {
			want, _ := entriesOf(t, storage, whole[i])
			if got, largest := entriesOf(t, storage, pieces[i]); len(want) == 0 || !maps.Equal(got, want) || largest > 2<<20 {
				t.Errorf("%s: %d entries in blocks of up to %d bytes; want the %d of %s", pieces[i].Name, len(got), largest, len(want), whole[i].Name)
			}
		}

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := checkpoint.FoldFiles(withFree(t, free), discarding{storage}, "discarded", nil, deltas, 0, 1, now)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; err != nil || allocated > free {
			t.Errorf("allocated %d bytes of %d: %v", allocated, free, err)
		}

		if _, err := checkpoint.FoldFiles(withFree(t, 4<<20), storage, "refused", nil, deltas, 0, 1, now); !errors.Is(err, membudget.ErrNoMemory) {
			t.Errorf("without room for a block: %v", err)
		}
	})
}

func TestAFewEntriesAreReadFromAKeyGroupLargerThanTheFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &checkpoint.MemoryStorage{}
		manifest := &checkpoint.Manifest{Deltas: hotDeltas(t, storage, 24)}
		read := func(ctx context.Context, wanted func(*statestore.Entry) bool) (map[string]string, error) {
			state, err := checkpoint.OpenState(ctx, storage, manifest, 100)
			if err != nil {
				t.Fatal(err)
			}
			defer state.Close()
			state.Only(wanted)
			block, err := state.Group(ctx, 0)
			found := map[string]string{}
			for e := range statestore.Entries(block) {
				found[fmt.Sprint(e.State, " ", string(e.Key))] += string(e.Value)
			}
			return found, err
		}
		few := func(e *statestore.Entry) bool { return e.State == 2 && strings.HasSuffix(string(e.Key), "1") }
		want, _ := read(t.Context(), few)
		if got, err := read(withFree(t, 24<<20), few); err != nil || len(want) < 20 || !maps.Equal(got, want) {
			t.Errorf("got %d entries and the error %v, want %d", len(got), err, len(want))
		}
		if _, err := read(withFree(t, 24<<20), func(*statestore.Entry) bool { return true }); !errors.Is(err, membudget.ErrNoMemory) {
			t.Errorf("reading all entries: %v", err)
		}
	})
}

func TestPiecesKeepTheEntriesOfADeadLetterTogether(t *testing.T) {
	const letters, parts = 3, 3
	storage := &checkpoint.MemoryStorage{}
	deltas := hotDeltas(t, storage, 2)
	for letter := range letters {
		block := statestore.NewBlockWriter(0, nil)
		for part := range parts {
			block.Add(&statestore.Entry{State: 32766, Key: fmt.Appendf(nil, "%d/%d", letter, part), Value: make([]byte, 1<<20), Present: true})
		}
		deltas = append(deltas, deltaOf(t, storage, len(deltas), block))
	}
	base, err := checkpoint.FoldFiles(withFree(t, 48<<20), storage, "base", nil, deltas, 0, 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	file, err := checkpoint.OpenSnapshot(t.Context(), storage, base)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	whole := 0
	for _, section := range file.Sections() {
		block, err := file.Read(section)
		if err != nil {
			t.Fatal(err)
		}
		found := map[byte]int{}
		for e := range statestore.Entries(block) {
			if e.State == 32766 {
				if found[e.Key[0]]++; found[e.Key[0]] == parts {
					whole++
				}
			}
		}
	}
	if whole != letters || len(file.Sections()) <= letters {
		t.Errorf("%d of %d letters are in one block each; the file has %d blocks", whole, letters, len(file.Sections()))
	}
}

// discarding is a storage that drops new files.
type discarding struct{ checkpoint.Storage }

func (discarding) Create(_ context.Context, _ string, write func(io.Writer) error) error {
	return write(io.Discard)
}
