package disk_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
)

// history is the checkpoints of a job with one key group, and the process that runs it.
type history struct {
	t       *testing.T
	dir     string
	random  *rand.Rand
	deltas  [][][]byte        // blocks by checkpoint, from 1 on
	truth   map[string]string // as of the last one
	now     map[string]string
	carried []statestore.Sealed // of epochs that have failed
	origin  int64
	space   *disk.Space
	b       *disk.Backend
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{t: t, dir: t.TempDir(), random: rand.New(rand.NewPCG(seed, 0)), deltas: [][][]byte{nil}, truth: map[string]string{}}
	h.kill()
	h.begin()
	return h
}

// kill simulates a new process, without closing anything.
func (h *history) kill() {
	h.space, h.b = open(h.t, h.dir, 48<<10), nil
}

// begin starts an attempt from the last checkpoint, and returns the bytes of blocks loaded.
func (h *history) begin() (loaded int) {
	h.t.Helper()
	h.end()
	h.origin++
	h.b, h.now = h.space.New(0, 1), maps.Clone(h.truth)
	h.b.Follow("job", h.origin)
	since, err := h.b.Resume(0, func(statestore.Point) bool { return true })
	for _, block := range slices.Concat(h.deltas[since:]...) {
		loaded += len(block)
		err = errors.Join(err, h.b.Load(0, block))
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return loaded
}

func (h *history) end() {
	for _, s := range h.carried {
		s.Release()
	}
	if h.carried = nil; h.b != nil {
		closed(h.t, h.b)
	}
	h.b = nil
}

// change sets or deletes n of 1500 keys.
func (h *history) change(n int) {
	h.t.Helper()
	for range n {
		key := fmt.Append(nil, "key ", h.random.IntN(1500))
		e := statestore.Entry{State: 1, Key: key, Hash: functions.Hash(key), Present: h.random.IntN(8) > 0}
		if delete(h.now, string(key)); e.Present {
			e.Value = value(h.random.Uint64(), 0)
			if h.random.IntN(200) == 0 { // with a chunk and an extent of its own
				e.Value = append(e.Value, make([]byte, 20<<10)...)
			}
			h.now[string(key)] = string(e.Value)
		}
		if err := h.b.Write([]statestore.Entry{e}); err != nil {
			h.t.Fatal(err)
		}
	}
}

// setLarge writes entry n with a value that needs its own extent.
func (h *history) setLarge(n uint64, e statestore.Entry) {
	setKey(&e, n)
	if e.Group, e.State = 0, 1; e.Present {
		e.Value = make([]byte, 100<<10)
	}
	if err := h.b.Write([]statestore.Entry{e}); err != nil {
		h.t.Fatal(err)
	}
}

func (h *history) seal() { h.carried = append(h.carried, h.b.Seal()) }

func (h *history) commit() {
	h.seal()
	var blocks [][]byte
	for _, s := range h.carried {
		for _, block := range s.Blocks {
			blocks = append(blocks, block.Bytes)
		}
		if s.Committed != nil {
			s.Committed(uint64(len(h.deltas)))
		}
		s.Release()
	}
	h.deltas, h.carried, h.truth = append(h.deltas, blocks), nil, maps.Clone(h.now)
	h.b.AwaitImages()
}

// renew forces a new image, as a compaction does.
func (h *history) renew() (folded uint64) {
	folded = uint64(len(h.deltas) - 1)
	h.b.Folding(folded)
	h.commit()
	return folded
}

// grow commits more changes than there is state, and returns the size of all deltas.
func (h *history) grow() (bytes int) {
	for range 40 {
		h.change(100)
		h.commit()
	}
	return len(slices.Concat(slices.Concat(h.deltas...)...))
}

func (h *history) check() error {
	h.t.Helper()
	got := map[string]string{}
	err := h.b.Each(0, 1, func(e statestore.Entry) bool {
		got[string(e.Key)] = string(e.Value)
		return true
	})
	if keys := h.b.Stats().Keys; err == nil && (!maps.Equal(got, h.now) || keys != int64(len(got))) {
		h.t.Fatalf("%d entries, counted as %d, are not the %d that were written", len(got), keys, len(h.now))
	}
	return err
}

func (h *history) files(pattern string) []string {
	names, err := filepath.Glob(filepath.Join(h.dir, pattern))
	if err != nil {
		h.t.Fatal(err)
	}
	return names
}

func TestAnImageAndTheChangesSinceAreTheCheckpoint(t *testing.T) {
	for seed := range uint64(4) {
		h := newHistory(t, seed)
		for range 60 {
			h.change(h.random.IntN(400))
			switch h.random.IntN(8) {
			case 0:
				h.seal()
			case 1:
				h.change(2000) // never committed; cleans extents that the image holds
				h.carried = nil
				h.kill()
				h.begin()
			case 2:
				h.seal()
				h.begin()
			default:
				h.commit()
			}
			if err := h.check(); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		h.end()
		if n := h.space.Used(); n != 0 {
			t.Errorf("seed %d: %d bytes are in use when everything is closed", seed, n)
		}
	}
}

func TestARecoveryReplaysLittle(t *testing.T) {
	h := newHistory(t, 1)
	all := h.grow()
	if images := h.files("*.image"); len(images) != 1 {
		t.Errorf("one key group has the images %v", images)
	}
	h.kill()
	if loaded := h.begin(); loaded > all/10 {
		t.Errorf("%d bytes of %d are replayed", loaded, all)
	}
	h.end()
}

func TestAnImageIsRenewedAheadOfAFold(t *testing.T) {
	h := newHistory(t, 1)
	h.grow()
	folded := h.renew()
	h.end()
	b := h.space.New(0, 1)
	defer closed(t, b)
	b.Follow("job", 2)
	if since, err := b.Resume(0, func(p statestore.Point) bool { return p.Origin == 1 }); since != folded+1 || err != nil {
		t.Errorf("changes are needed from checkpoint %d on, and %d is folded; error %v", since, folded, err)
	}
}

func TestAKeyGroupIsReadWholeWhenItsImageIsOfNoUse(t *testing.T) {
	edit := func(change func([]byte) []byte) func(*history) error {
		return func(h *history) error {
			name := h.files("*.image")[0]
			content, err := os.ReadFile(name)
			return errors.Join(err, os.WriteFile(name, change(content), 0))
		}
	}
	for name, harm := range map[string]func(*history) error{
		"Empty":       edit(func([]byte) []byte { return nil }),
		"Torn":        edit(func(b []byte) []byte { return b[:len(b)-1] }),
		"DamagedLine": edit(func(b []byte) []byte { b[slices.Index(b, '\n')-2] ^= 1; return b }),
		"DamagedBody": edit(func(b []byte) []byte { b[len(b)-1] ^= 1; return b }),
		"Rebooted": func(h *history) error {
			h.space.Reboot()
			h.renew()
			return nil
		},
		"NoRecords": func(h *history) error { return os.Remove(h.files("*[0-9]")[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(t, 1)
			all := h.grow()
			if err := harm(h); err != nil {
				t.Fatal(err)
			}
			h.kill()
			if loaded, err := h.begin(), h.check(); loaded != all || err != nil {
				t.Errorf("%d bytes of %d are loaded; error %v", loaded, all, err)
			}
			if h.end(); len(h.files("*")) > 0 {
				t.Errorf("%v are left behind", h.files("*"))
			}
		})
	}
}

func TestWhatAClockThatWasAheadHasRemovedComesBack(t *testing.T) {
	h := newHistory(t, 1)
	inAnHour := time.Now().Add(time.Hour).UnixMilli()
	e := []statestore.Entry{{State: 1, Key: []byte("k"), Hash: functions.Hash([]byte("k")), Present: true, Value: []byte("v"), Expires: inAnHour}}
	if err := errors.Join(h.b.Write(e), h.b.Read(inAnHour+time.Hour.Milliseconds(), nil)); err != nil {
		t.Fatal(err)
	}
	h.now["k"] = "v"
	h.grow()
	h.begin()
	if err := h.check(); err != nil {
		t.Error(err)
	}
	h.end()
}

func TestAnImageDoesNotHoldOnToWhatWasDeleted(t *testing.T) {
	h := newHistory(t, 1)
	for _, present := range []bool{true, false} {
		for n := range uint64(10) {
			h.setLarge(n, statestore.Entry{Present: present})
		}
		h.commit()
	}
	if records := h.files("*[0-9]"); len(records) > 0 {
		t.Errorf("%v is there for no value", records)
	}
	h.end()
}

func TestAnImageDoesNotHoldOnToWhatHasExpiredThoughNoSealComes(t *testing.T) {
	const hour = 3_600_000
	h := newHistory(t, 1)
	for n := range uint64(10) {
		h.setLarge(n, statestore.Entry{Present: true, Expires: hour})
	}
	h.commit()
	for minute := range int64(20) {
		if err := errors.Join(h.b.Read(2*hour+minute*60_000, nil), h.b.Write(nil)); err != nil {
			t.Fatal(err)
		}
	}
	if left := h.files("*"); len(left) > 0 {
		t.Errorf("%v are there for no value", left)
	}
	h.end()
}

func TestDamagedRecordsEndOneAttemptAndNotTheNext(t *testing.T) {
	h := newHistory(t, 1)
	all := h.grow()
	h.kill()
	h.begin()
	if err := os.Truncate(h.files("*[0-9]")[0], 0); err != nil {
		t.Fatal(err)
	}
	if err := h.check(); !errors.Is(err, disk.ErrDisk) {
		t.Fatalf("reading ends with %v", err)
	}
	if loaded, err := h.begin(), h.check(); loaded != all || err != nil {
		t.Errorf("%d bytes of %d are loaded; error %v", loaded, all, err)
	}
	h.end()
}

func TestAnImageOfAnotherJobOrHistoryIsNotUsed(t *testing.T) {
	h := newHistory(t, 1)
	h.grow()
	h.end()
	for _, job := range []string{"other", "job"} {
		b := h.space.New(0, 1)
		b.Follow(job, 2)
		if since, err := b.Resume(0, func(statestore.Point) bool { return job == "other" }); since != 0 || err != nil || b.Stats().Keys != 0 {
			t.Errorf("%s goes on from checkpoint %d with %d keys; error %v", job, since, b.Stats().Keys, err)
		}
		closed(t, b)
	}
	if left := h.files("*"); len(left) > 0 {
		t.Errorf("%v are left behind", left)
	}
}

func TestImagesGoWhenNoTaskHasHadThemForTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 1)
		h.grow()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = h.space.Run(ctx) }() // always returns nil
		time.Sleep(time.Hour + time.Second)
		h.end()
		if time.Sleep(9 * time.Minute); len(h.files("*")) != 2 {
			t.Errorf("after nine minutes there are %v", h.files("*"))
		}
		if time.Sleep(time.Minute); len(h.files("*")) != 0 {
			t.Errorf("after ten minutes there are %v", h.files("*"))
		}
	})
}
