package mapindex

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

// tinyShape makes a few hundred keys a deep tree.
var tinyShape = shape{headRecords: 3, children: 3, branchRuns: 3, branchRecords: 12, leafRuns: 3, leafRecords: 8}

// store is a backend for the index of the address "a".
type store map[string]statestore.Entry

func (s store) Read(now int64, entries []statestore.Entry) error {
	for i := range entries {
		if e, ok := s[string(entries[i].Key)]; ok && (e.Expires == 0 || e.Expires > now) {
			entries[i] = e
		}
	}
	return nil
}

func (s store) write(entries []statestore.Entry) {
	for _, e := range entries {
		if s[string(e.Key)] = e; !e.Present {
			delete(s, string(e.Key))
		}
	}
}

func (s store) open(now int64) *Index {
	x, root := &Index{shape: &tinyShape}, []statestore.Entry{{Key: []byte("a")}}
	_ = s.Read(now, root)
	x.Open(s, now, &root[0])
	return x
}

func change(key string, existed, present bool) Change {
	return Change{Existed: existed, Entry: statestore.Entry{Key: functions.AppendMapEntry(nil, []byte("a"), []byte(key)), Present: present}}
}

func keysFrom(x *Index, start string) (all []string) {
	for from := append([]byte{}, start...); from != nil; {
		var keys [][]byte
		keys, from, _ = x.Keys(nil, from)
		for _, key := range keys {
			all = append(all, string(key))
		}
	}
	return all
}

func TestIndexMatchesModel(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { matchModel(t, rand.New(rand.NewPCG(seed, 1)), int64(seed%2)*100_000) })
	}
}

func matchModel(t *testing.T, random *rand.Rand, ttl int64) {
	s, model, now := store{}, map[string]int64{}, int64(1e9)
	for step := range 450 {
		now += random.Int64N([]int64{200, 200, 200, 20_000}[step/30%4])
		maps.DeleteFunc(model, func(_ string, expires int64) bool { return expires != 0 && expires <= now })
		var changes []Change
		stride, sets := 1+random.IntN(2)*80, []int{9, 5, 1, 0}[step/100%4]
		for n, left := max(random.IntN(550)-50, 0), random.IntN(1<<random.IntN(9)); n < 500 && left >= 0; n, left = n+1+random.IntN(stride), left-1 {
			key := strings.TrimRight(fmt.Sprintf("%03d", n), "0")
			old, existed := model[key]
			c := change(key, existed, random.IntN(10) < sets)
			if c.OldExpires = old; c.Present && ttl > 0 {
				c.Expires = now + ttl>>random.IntN(2)
			}
			if changes, model[key] = append(changes, c), c.Expires; !c.Present {
				delete(model, key)
			}
		}
		writer := s.open(now)
		s.write(writer.Update(nil, changes, new([]byte)))
		x, from := s.open(now), []string{"", fmt.Sprint(random.IntN(50))}[step%2]
		got, want := keysFrom(x, from), slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(k string) bool { return k < from })
		if ttl > 0 {
			got = slices.DeleteFunc(got, func(k string) bool { return model[k] == 0 })
		} else if x.Len() != int64(len(model)) || len(s) > 4*len(model) {
			t.Fatalf("step %d: length %d and %d pages for %d keys", step, x.Len(), len(s), len(model))
		}
		if err := errors.Join(writer.Err(), x.Err()); err != nil || !slices.Equal(got, want) {
			t.Fatalf("step %d: error %v, keys from %q:\n got %q\nwant %q", step, err, from, got, want)
		}
		rest := maps.Clone(s)
		rest.write(x.Delete())
		for key, e := range rest {
			if e.Expires == 0 || e.Expires > now {
				t.Fatalf("step %d: Delete left page %q", step, key)
			}
		}
	}
}

func filled() store {
	s := store{}
	for n := range 60 {
		s.write(s.open(0).Update(nil, []Change{change(fmt.Sprint(n*37%60), false, true)}, new([]byte)))
	}
	return s
}

func TestMissingPageIsAnError(t *testing.T) {
	for key, e := range filled() {
		s := filled()
		delete(s, key)
		x := s.open(0)
		if keysFrom(x, ""); e.State == State && !errors.Is(x.Err(), ErrCorrupt) {
			t.Errorf("without page %q: error %v", key, x.Err())
		}
	}
}

func FuzzPage(f *testing.F) {
	valid := filled()
	names := slices.Sorted(maps.Keys(valid))
	for i, name := range names {
		f.Add(uint8(i), valid[name].Value)
	}
	var changes []Change
	for n := range 40 {
		changes = append(changes, change(fmt.Sprint(10+n), true, false))
	}
	f.Fuzz(func(t *testing.T, page uint8, value []byte) {
		s, e := maps.Clone(valid), valid[names[int(page)%len(names)]]
		e.Value = value
		s.write([]statestore.Entry{e})
		reader, writer, deleter := s.open(0), s.open(0), s.open(0)
		keysFrom(reader, "")
		writer.Update(nil, changes, new([]byte))
		deleter.Delete()
		if err := errors.Join(reader.Err(), writer.Err(), deleter.Err()); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}
