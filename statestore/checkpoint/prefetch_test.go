package checkpoint_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// distantStorage takes one second of a synctest bubble for each open and read, so elapsed seconds
// count sequential round trips.
type distantStorage struct {
	checkpoint.MemoryStorage
	opens, bytes atomic.Int64
}

type distantFile struct {
	checkpoint.File
	storage *distantStorage
}

func (s *distantStorage) Open(ctx context.Context, name string) (checkpoint.File, error) {
	s.opens.Add(1)
	time.Sleep(time.Second)
	f, err := s.MemoryStorage.Open(ctx, name)
	return distantFile{f, s}, err
}

func (f distantFile) ReadAt(b []byte, at int64) (int, error) {
	f.storage.bytes.Add(int64(len(b)))
	time.Sleep(time.Second)
	return f.File.ReadAt(b, at)
}

// addDelta adds a file that sets one key in each key group to a value that starts with number.
func (s *distantStorage) addDelta(t *testing.T, m *checkpoint.Manifest, number uint64, groups checkpoint.GroupSet, size int) {
	t.Helper()
	ref := checkpoint.FileRef{Name: fmt.Sprint(len(m.Deltas)), Number: number, Groups: groups}
	value := make([]byte, size)
	value[0] = byte(number)
	if err := s.Create(t.Context(), ref.Name, func(out io.Writer) (err error) {
		w := checkpoint.NewWriter(out)
		for group := range groups.All {
			block := statestore.NewBlockWriter(group, nil)
			block.Add(&statestore.Entry{Key: []byte("key"), Group: group, Present: true, Value: value})
			err = errors.Join(err, w.Section(checkpoint.KindDelta, 0, group, "", block.Bytes()))
		}
		return errors.Join(err, w.Close(&ref))
	}); err != nil {
		t.Fatal(err)
	}
	m.Deltas = append(m.Deltas, ref)
}

func numberIn(block []byte) uint64 {
	for e, err := range statestore.Entries(block) {
		if err == nil {
			return uint64(e.Value[0])
		}
	}
	return 0
}

func TestReadersOpenOnlyTheirFilesInFewRoundTrips(t *testing.T) {
	const epochs = 15
	s, m := &distantStorage{}, &checkpoint.Manifest{Number: epochs, KeyGroups: 64}
	for i := range 4 * epochs {
		s.addDelta(t, m, uint64(i/4+1), checkpoint.GroupRange(i%4*16, i%4*16+16), 100)
	}
	resume := func(since uint64) func(context.Context) error {
		return func(ctx context.Context) error {
			next := slices.Repeat([]uint64{max(since, 1)}, 16)
			err := checkpoint.Resume(ctx, s, m, 16, 32, func(functions.KeyGroup) (uint64, error) { return since, nil },
				func(group functions.KeyGroup, block []byte) error {
					if next[group-16]++; numberIn(block) != next[group-16]-1 {
						return errors.New("a block is out of order")
					}
					return nil
				})
			if err == nil && slices.Min(next) != epochs+1 {
				err = fmt.Errorf("blocks are missing: %v", next)
			}
			return err
		}
	}
	scan := func(ctx context.Context, state *checkpoint.State, err error, groups ...functions.KeyGroup) error {
		if err != nil {
			return err
		}
		for _, group := range groups {
			if block, err := state.Group(ctx, group); err != nil || numberIn(block) != epochs {
				return fmt.Errorf("key group %d has the value of epoch %d: %v", group, numberIn(block), err)
			}
		}
		return state.Close()
	}
	for name, test := range map[string]struct {
		opens, trips int64
		read         func(context.Context) error
	}{
		"restore":  {epochs, 4, resume(0)},
		"catch-up": {2, 4, resume(epochs - 1)},
		"merge": {epochs, 5, func(ctx context.Context) error {
			_, err := checkpoint.MergeFiles(ctx, s, "merged", m.Deltas, 16, 32)
			return err
		}},
		"lookup": {epochs, 4, func(ctx context.Context) error {
			lookups := checkpoint.NewLookups(s)
			defer lookups.Close()
			state, err := lookups.Open(ctx, m, 20, 0)
			return scan(ctx, state, err, 20)
		}},
		"scan": {4 * epochs, 5, func(ctx context.Context) error {
			state, err := checkpoint.OpenState(ctx, s, m, 0)
			return scan(ctx, state, err, slices.Collect(checkpoint.GroupRange(0, 64).All)...)
		}},
		"out of order": {4 * epochs, 8, func(ctx context.Context) error {
			state, err := checkpoint.OpenState(ctx, s, m, 0)
			return scan(ctx, state, err, 5, 6, 40, 3, 3)
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			started := time.Now()
			err := test.read(t.Context())
			opens, trips := s.opens.Swap(0), int64(time.Since(started)/time.Second)
			if err != nil || opens != test.opens || trips > test.trips {
				t.Errorf("%s: %d files in %d round trips, want %d in %d; error %v", name, opens, trips, test.opens, test.trips, err)
			}
		})
	}
}

func TestRestoreLimitsItsReadAhead(t *testing.T) {
	const size, copies = 5 << 20, 40
	s, m := &distantStorage{}, &checkpoint.Manifest{}
	s.addDelta(t, m, 1, checkpoint.GroupRange(0, 1), size)
	m.Deltas = slices.Repeat(m.Deltas, copies)
	synctest.Test(t, func(t *testing.T) {
		var loaded, ahead int64
		started := time.Now()
		err := checkpoint.Restore(t.Context(), s, m, 0, 1, func(functions.KeyGroup, []byte) error {
			synctest.Wait()
			loaded += size
			ahead = max(ahead, s.bytes.Load()-loaded)
			return nil
		})
		if trips := time.Since(started) / time.Second; err != nil || loaded != size*copies || ahead > 64<<20 || trips > 6 {
			t.Errorf("loaded %d MiB in %d round trips, with %d MiB read ahead; error %v", loaded>>20, trips, ahead>>20, err)
		}
	})
}

func TestAFileWithUnlistedKeyGroupsIsDamaged(t *testing.T) {
	s, m := &distantStorage{}, &checkpoint.Manifest{}
	s.addDelta(t, m, 1, checkpoint.GroupRange(0, 4), 1)
	m.Deltas[0].Groups = checkpoint.GroupRange(0, 3)
	if _, err := checkpoint.MergeFiles(t.Context(), &s.MemoryStorage, "merged", m.Deltas, 0, 3); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}

func FuzzGroupSet(f *testing.F) {
	for _, text := range []string{"", "0-15,64-79", "4-9,0-3,2-5", "0-32767", "0-32768", "5-4", "-1-3", "7"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var set, again checkpoint.GroupSet
		if set.UnmarshalText([]byte(text)) != nil {
			return
		}
		var singles []checkpoint.GroupSet
		for group := range set.All {
			singles = append(singles, checkpoint.GroupRange(int(group), int(group)+1))
		}
		canonical, _ := set.MarshalText()
		if err := again.UnmarshalText(canonical); err != nil || again != set || checkpoint.UnionOf(singles...) != set || set.Len() != len(singles) {
			t.Errorf("%q became %q with %d key groups: %v", text, canonical, len(singles), err)
		}
	})
}

func TestKeyGroupsNeedNoNewManifestFormat(t *testing.T) {
	m := full(1)
	m.Deltas[0].Groups = checkpoint.UnionOf(checkpoint.GroupRange(64, 80), checkpoint.GroupRange(0, 16))
	log, _ := begin(t, &checkpoint.MemoryStorage{})
	if err := log.Append(t.Context(), m); err != nil || m.Format != 1 {
		t.Fatalf("format %d, error %v", m.Format, err)
	}
	b, err := checkpoint.EncodeManifest(m)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "manifest-v1-groups", b)
	if got, err := checkpoint.DecodeManifest(b); err != nil || !slices.Equal(got.Deltas, m.Deltas) {
		t.Errorf("decoded %+v, error %v", got, err)
	}
}
