package disk_test

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/disk"
	"github.com/weir-run/weir/statestore/statestoretest"
)

func TestDiskMeetsTheContract(t *testing.T) {
	statestoretest.Fewer(t, 4) // it runs 3 times, and would take a minute under the race detector
	for name, bytes := range map[string]int64{
		"InMemory":     0,
		"PartlyOnDisk": 64 << 10,
		"OnDiskAtOnce": 1,
	} {
		t.Run(name, func(t *testing.T) {
			space := open(t, t.TempDir(), bytes)
			statestoretest.Run(t, func(*testing.T) statestore.Backend {
				b := space.New(0, statestoretest.Groups)
				b.KeepUndo()
				return b
			})
			if n := space.Used(); n != 0 {
				t.Errorf("%d bytes are in use when everything is closed", n)
			}
		})
	}
}

// open returns a space with bytes of memory for entries. 0 is the default.
func open(t testing.TB, dir string, bytes int64) *disk.Space {
	t.Helper()
	space, err := disk.Open(dir, disk.Config{Memory: disk.MinMemory})
	if err != nil {
		t.Fatal(err)
	}
	space.Squeeze(cmp.Or(bytes, disk.DefaultMemory))
	return space
}

const groups = functions.DefaultKeyGroups

// setKey sets e's key for a number. The keys are not in numeric order.
func setKey(e *statestore.Entry, n uint64) {
	e.Key = binary.BigEndian.AppendUint64(e.Key[:0], n*0x9E3779B97F4A7C15)
	e.Hash = functions.Hash(e.Key)
	e.Group = functions.GroupOf(e.Hash, groups)
}

// fill writes the entries numbered [from, to), with values that encode number and round.
func fill(t testing.TB, b statestore.Backend, from, to uint64, round int) {
	t.Helper()
	entries := make([]statestore.Entry, 0, 64)
	for n := from; n < to; n++ {
		e := statestore.Entry{State: 1, Present: true, Value: value(n, round)}
		setKey(&e, n)
		if entries = append(entries, e); len(entries) == cap(entries) || n+1 == to {
			if err := b.Write(entries); err != nil {
				t.Fatal(err)
			}
			entries = entries[:0]
		}
	}
}

func value(n uint64, round int) []byte {
	return fmt.Appendf(nil, "%d in round %d %s", n, round, strings.Repeat("v", 10*int(n%97)))
}

// check reads the numbers [from, to) back, and returns the first error of the backend.
func check(t testing.TB, b statestore.Backend, from, to uint64, round int) error {
	t.Helper()
	entries := make([]statestore.Entry, 64)
	for at := from; at < to; at += 64 {
		window := entries[:min(64, to-at)]
		for i := range window {
			window[i].State = 1
			setKey(&window[i], at+uint64(i))
		}
		if err := b.Read(1, window); err != nil {
			return err
		}
		for i, e := range window {
			if want := value(at+uint64(i), round); !e.Present || string(e.Value) != string(want) {
				t.Fatalf("entry %d is %.40q, want %.40q", at+uint64(i), e.Value, want)
			}
		}
		if err := b.Write(nil); err != nil {
			return err
		}
	}
	return nil
}

func closed(t testing.TB, b statestore.Backend) {
	t.Helper()
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}

func TestStateIsLargerThanMemory(t *testing.T) {
	const keys, memory = 2000, 400 << 10
	dir := t.TempDir()
	space := open(t, dir, memory)
	b := space.New(0, groups)
	var blocks []statestore.Block
	for round := range 2 {
		fill(t, b, 0, keys, round)
		sealed := b.Seal()
		blocks = append(blocks, sealed.Blocks...)
		sealed.Release()
		if err := check(t, b, 0, keys, round); err != nil {
			t.Fatal(err)
		}
		if used := space.Used(); used > memory {
			t.Errorf("%d bytes of memory are in use, %d are allowed", used, memory)
		}
	}

	adopted := space.New(0, groups)
	for group := range functions.KeyGroup(groups) {
		if !adopted.Adopt(group, b) {
			t.Fatalf("key group %d is not adopted", group)
		}
	}
	closed(t, b)
	restored := space.New(0, groups)
	for _, block := range blocks {
		if err := restored.Load(block.Group, block.Bytes); err != nil {
			t.Fatal(err)
		}
	}
	for _, b := range []*disk.Backend{adopted, restored} {
		if n := b.Stats().Keys; n != keys {
			t.Errorf("%d keys, want %d", n, keys)
		}
		if err := check(t, b, 0, keys, 1); err != nil {
			t.Fatal(err)
		}
		closed(t, b)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v are left behind, error %v", left, err)
	}
}

func TestFilesOfAnEarlierProcessAreRemoved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	space := open(t, dir, 1)
	fill(t, space.New(0, groups), 0, 100, 0) // never closed, as after a kill -9
	if files, _ := filepath.Glob(dir + "/*"); len(files) == 0 {
		t.Fatal("nothing is on disk")
	}
	open(t, dir, 1)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 { // the directory itself may be a mount
		t.Errorf("%v, %v", left, err)
	}
}

func TestADamagedFileIsAnErrorAndNoValue(t *testing.T) {
	const keys = 2000
	dir := t.TempDir()
	space := open(t, dir, 1)
	b := space.New(0, groups)
	fill(t, b, 0, keys, 0)
	b.Seal().Release()
	damage(t, dir)
	var err error
	for n := uint64(0); n < keys && err == nil; n++ {
		err = check(t, b, n, n+1, 0) // one by one, so that the affected read must fail, not a later one
	}
	if !errors.Is(err, disk.ErrDisk) || !strings.Contains(err.Error(), "corrupt") || !strings.Contains(err.Error(), dir) {
		t.Fatalf("reading ends with %v", err)
	}

	again := space.New(0, groups) // the next attempt's backend
	for group := range functions.KeyGroup(groups) {
		if again.Adopt(group, b) {
			t.Fatalf("key group %d is taken over with its damaged records", group)
		}
	}
	closed(t, b)
	fill(t, again, 0, keys, 1)
	if err := check(t, again, 0, keys, 1); err != nil {
		t.Errorf("the disk is of no use any more: %v", err)
	}
	closed(t, again)
}

// damage changes a byte in every thousand.
func damage(t *testing.T, dir string) {
	files, err := filepath.Glob(dir + "/*")
	if err != nil || len(files) != 1 {
		t.Fatalf("%d files on disk, error %v", len(files), err)
	}
	content, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; at < len(content); at += 1000 {
		content[at] ^= 0x40
	}
	if err := os.WriteFile(files[0], content, 0); err != nil { // into the same file
		t.Fatal(err)
	}
}

// limited is a disk that may be full.
type limited struct {
	disk.Storage
	full *atomic.Bool
}

func (l limited) WriteAt(b []byte, at int64) (int, error) {
	if l.full.Load() {
		return 0, &os.PathError{Op: "write", Path: l.Name(), Err: syscall.ENOSPC}
	}
	return l.Storage.WriteAt(b, at)
}

func TestAFullDiskIsAnErrorOfWhoWritesToIt(t *testing.T) {
	space := open(t, t.TempDir(), 256<<10)
	full := &atomic.Bool{}
	space.OnDisk(func(s disk.Storage) disk.Storage { return limited{s, full} })
	b, idle := space.New(0, groups), space.New(0, groups)
	fill(t, idle, 0, 1000, 0)
	fill(t, b, 0, 1000, 0)
	full.Store(true)
	err := error(nil)
	for e := []statestore.Entry{{State: 1, Present: true, Value: make([]byte, 1000)}}; err == nil; err = b.Write(e) {
		setKey(&e[0], uint64(b.Stats().Keys))
	}
	if !errors.Is(err, disk.ErrDisk) || !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "free some space") {
		t.Errorf("writing ends with %v", err)
	}
	if errRead := b.Read(1, make([]statestore.Entry, 1)); !errors.Is(errRead, disk.ErrDisk) {
		t.Errorf("a read after it: %v", errRead)
	}
	closed(t, b)

	full.Store(false)
	if err := check(t, idle, 0, 1000, 0); err != nil {
		t.Errorf("a task that wrote nothing meanwhile: %v", err)
	}
	closed(t, idle)
	again := space.New(0, groups)
	fill(t, again, 0, 1000, 1)
	if err := check(t, again, 0, 1000, 1); err != nil {
		t.Errorf("with room again: %v", err)
	}
	closed(t, again)
}

func TestTooLittleMemoryIsRefused(t *testing.T) {
	if _, err := disk.Open(t.TempDir(), disk.Config{Memory: 1000}); err == nil || !strings.Contains(err.Error(), "the minimum is 65536") {
		t.Errorf("opened with %v", err)
	}
}

func TestWhatHasExpiredLeavesTheDisk(t *testing.T) {
	const keys, hour = 3000, 3_600_000
	space := open(t, t.TempDir(), 1)
	b := space.New(0, groups)
	defer closed(t, b)
	fill(t, b, 0, keys, 0)
	e := []statestore.Entry{{State: 2, Present: true, Expires: hour}}
	for n := range uint64(keys) {
		setKey(&e[0], n)
		if err := b.Write(e); err != nil {
			t.Fatal(err)
		}
	}
	if n := b.Stats().Keys; n != 2*keys {
		t.Fatalf("%d keys, want %d", n, 2*keys)
	}
	if err := b.Read(2*hour, nil); err != nil {
		t.Fatal(err)
	}
	renewed := make([]statestore.Entry, keys/2)
	for n := range renewed {
		renewed[n] = statestore.Entry{State: 2, Present: true, Expires: 9 * hour}
		setKey(&renewed[n], uint64(n))
	}
	if err := b.Write(renewed); err != nil {
		t.Fatal(err)
	}
	const rounds = 20 // each eviction examines one entry, and some entries have several records
	for round := range rounds {
		fill(t, b, 0, keys, round)
	}
	if err := b.Read(2*hour, renewed); err != nil {
		t.Fatal(err)
	}
	for _, e := range renewed {
		if !e.Present {
			t.Fatalf("%x has gone, though it was renewed", e.Key)
		}
	}
	if n := b.State(2).Keys; n != keys/2 {
		t.Errorf("%d keys that expire are left, want %d", n, keys/2)
	}
	if err := check(t, b, 0, keys, rounds-1); err != nil {
		t.Error(err)
	}
}

// discarding reports the size of each Discard.
type discarding struct {
	disk.Storage
	sizes chan int64
}

func (d discarding) Discard(at, size int64) {
	d.Storage.Discard(at, size)
	d.sizes <- size
}

func TestTheDiskHasRoomAgainThoughOthersUseIt(t *testing.T) {
	space, given := open(t, t.TempDir(), 1), make(chan int64, 2*groups) // buffers sizes that the test does not receive
	space.KeepNoRoom()
	space.OnDisk(func(s disk.Storage) disk.Storage { return discarding{s, given} })
	ends, stays := space.New(0, groups), space.New(0, groups)
	fill(t, stays, 0, 100, 0)
	fill(t, ends, 0, 2000, 0) // each once, so that nothing is cleaned
	taken := ends.Extents()
	if closed(t, ends); taken == 0 {
		t.Error("nothing is on disk")
	}
	for taken > 0 {
		taken -= <-given
	}
	if err := check(t, stays, 0, 100, 0); err != nil {
		t.Error(err)
	}
	closed(t, stays)
}

func TestWhatWasReplacedLeavesTheDisk(t *testing.T) {
	const keys, bytes = 10_000, 500 // mean size of a value
	space := open(t, t.TempDir(), 64<<10)
	b := space.New(0, 1)
	defer closed(t, b)
	write := func(from, to uint64, round int) {
		entries := make([]statestore.Entry, 0, 64)
		for n := from; n < to; n++ {
			e := statestore.Entry{State: 1, Present: true, Value: value(n, round)}
			setKey(&e, n)
			e.Group = 0
			if entries = append(entries, e); len(entries) == cap(entries) || n+1 == to {
				if err := b.Write(entries); err != nil {
					t.Fatal(err)
				}
				entries = entries[:0]
			}
		}
		b.Seal().Release()
	}
	for round := range 5 {
		write(0, keys, round)
		write(0, keys/10, round+1) // these keys get more records
		if taken := b.Extents(); taken > 3*keys*bytes {
			t.Errorf("after %d rounds %d bytes are on disk, for some %d", round+1, taken, keys*bytes)
		}
	}
	seen := 0
	if err := b.Each(0, 1, func(e statestore.Entry) bool {
		seen++
		return true
	}); err != nil || seen != keys {
		t.Errorf("%d keys, want %d, error %v", seen, keys, err)
	}
}

// distant is a disk with slow reads, which records calls of Expect.
type distant struct {
	disk.Storage
	expected   map[int64]bool
	unexpected int
}

func (d *distant) Expect(at, size int64) {
	d.Storage.Expect(at, size)
	d.expected[at] = true
}

func (d *distant) ReadAt(b []byte, at int64) (int, error) {
	for began := time.Now(); time.Since(began) < 100*time.Microsecond; {
	}
	if !d.expected[at] {
		d.unexpected++
	}
	return d.Storage.ReadAt(b, at)
}

func TestASlowDiskIsAskedForAWholeBatchAtOnce(t *testing.T) {
	var d *distant
	space := open(t, t.TempDir(), 1)
	space.OnDisk(func(s disk.Storage) disk.Storage {
		d = &distant{Storage: s, expected: map[int64]bool{}}
		return d
	})
	b := space.New(0, groups)
	defer closed(t, b)
	fill(t, b, 0, 1000, 0)
	d.unexpected = 0
	if err := check(t, b, 0, 1000, 0); err != nil {
		t.Fatal(err)
	}
	if d.unexpected > 64+100 { // the first batch, and records that are larger than most
		t.Errorf("%d reads came unexpected", d.unexpected)
	}
}

// A map's key list is rewritten for each new key, so its garbage far exceeds its live size.
func TestOneLargeValueThatChangesDoesNotFillTheDisk(t *testing.T) {
	space := open(t, t.TempDir(), 1)
	b := space.New(0, 1)
	defer closed(t, b)
	for n := range uint64(2000) {
		entries := []statestore.Entry{
			{State: 1, Key: []byte("list"), Hash: functions.Hash([]byte("list")), Present: true, Value: make([]byte, 8*n)},
			{State: 2, Present: true, Value: []byte("small")},
		}
		setKey(&entries[1], n)
		entries[1].Group = 0
		if err := b.Write(entries); err != nil {
			t.Fatal(err)
		}
	}
	if taken := b.Extents(); taken > 1<<20 {
		t.Errorf("%d bytes are on disk, for some 100000", taken)
	}
}

// forgetful is a disk that silently loses some writes.
type forgetful struct {
	disk.Storage
	writes *int
}

func (f forgetful) WriteAt(b []byte, at int64) (int, error) {
	if *f.writes++; *f.writes > 10_000 && *f.writes%500 == 0 { // once extents are being reused
		return len(b), nil
	}
	return f.Storage.WriteAt(b, at)
}

func TestALostWriteIsAnErrorAndNoOldValue(t *testing.T) {
	space, writes := open(t, t.TempDir(), 1), 0
	space.OnDisk(func(s disk.Storage) disk.Storage { return forgetful{s, &writes} })
	b := space.New(0, 1)
	defer closed(t, b)
	e := []statestore.Entry{{State: 1}}
	for n := uint64(0); ; n++ {
		setKey(&e[0], 0) // the stale record has the same key
		e[0].Group = 0
		err := b.Read(1, e)
		if err == nil && (e[0].Present != (n > 0) || e[0].Present && binary.LittleEndian.Uint64(e[0].Value) != n-1) {
			t.Fatalf("entry %d is %v %x", n, e[0].Present, e[0].Value)
		}
		if err == nil {
			e[0].Present, e[0].Value = true, binary.LittleEndian.AppendUint64(nil, n)
			err = b.Write(e)
		}
		if err != nil {
			if !errors.Is(err, disk.ErrDisk) {
				t.Fatal(err)
			}
			return
		}
	}
}
