package checkpoint_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/weir-run/weir/internal/testenv/processor"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/checkpointtest"
)

func TestARecyclingDirectoryMeetsTheContract(t *testing.T) {
	checkpointtest.Run(t, func(t *testing.T) checkpoint.Storage {
		return recycling(t, filepath.Join(t.TempDir(), "made", "here")).DirectoryStorage
	})
}

// recycler is a directory that recycles, with calls that must not fail.
type recycler struct {
	*testing.T
	*checkpoint.DirectoryStorage
	path string
}

func recycling(t *testing.T, path string) recycler {
	t.Helper()
	r := recycler{t, directory(t, path), path}
	if err := r.Recycle(); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r recycler) create(name, content string) {
	r.Helper()
	if err := r.Create(r.Context(), name, text(content)); err != nil {
		r.Fatal(err)
	}
}

func (r recycler) delete(name string) {
	r.Helper()
	if err := r.Delete(r.Context(), name); err != nil {
		r.Fatal(err)
	}
}

func (r recycler) open(name string) checkpoint.File {
	r.Helper()
	f, err := r.Open(r.Context(), name)
	if err != nil {
		r.Fatal(err)
	}
	return f
}

func (r recycler) closed(f checkpoint.File) {
	r.Helper()
	if err := f.Close(); err != nil {
		r.Fatal(err)
	}
}

func (r recycler) read(name string) string {
	r.Helper()
	b, err := os.ReadFile(filepath.Join(r.path, name))
	if err != nil {
		r.Fatal(err)
	}
	return string(b)
}

// spares returns the spares' contents in name order.
func (r recycler) spares() string {
	r.Helper()
	paths, err := filepath.Glob(filepath.Join(r.path, ".tmp-*"))
	if err != nil {
		r.Fatal(err)
	}
	contents := make([]string, 0, len(paths))
	for _, path := range paths {
		contents = append(contents, r.read(filepath.Base(path)))
	}
	return strings.Join(contents, " ")
}

func (r recycler) wantSpares(want string) {
	r.Helper()
	if got := r.spares(); got != want {
		r.Errorf("spares hold %q, want %q", got, want)
	}
}

func TestADeletedFileIsWrittenOverOnceItsDeletionIsDurable(t *testing.T) {
	r := recycling(t, t.TempDir())
	r.create("a", "the first")
	r.delete("a")
	r.wantSpares("the first")
	r.create("b", "b") // syncs the directory only after writing
	r.wantSpares("the first")
	r.create("c", "c")
	r.wantSpares("")
	if got := r.read("b") + r.read("c"); got != "bc" {
		t.Errorf("read %q", got)
	}
}

func TestASpareStaysInItsDirectory(t *testing.T) {
	r := recycling(t, t.TempDir())
	r.create("a", "a")
	r.create("deeper/b", "b")
	r.delete("a")
	r.create("deeper/c", "c") // syncs another directory
	r.create("d", "d")
	r.wantSpares("a")
	r.create("deeper/e", "e")
	r.wantSpares("a")
	r.create("f", "f")
	r.wantSpares("")
}

func TestAReaderKeepsAFileFromBeingRecycled(t *testing.T) {
	r := recycling(t, t.TempDir())
	for _, name := range []string{"a", "b"} {
		r.create(name, "as it was")
	}
	first, second, other := r.open("a"), r.open("a"), r.open("b")
	r.closed(first)
	if err := first.Close(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("the second close: %v", err)
	}
	r.closed(other)
	if _, err := r.Open(t.Context(), "c0"); !errors.Is(err, checkpoint.ErrNotExist) {
		t.Errorf("open what is not there: %v", err)
	}
	r.delete("a")
	r.wantSpares("")
	r.delete("b")
	r.wantSpares("as it was")
	for i := range 8 {
		r.create("c"+strconv.Itoa(i), "something")
	}
	got := make([]byte, 9)
	if _, err := second.ReadAt(got, 0); err != nil || string(got) != "as it was" {
		t.Errorf("read %q, error %v", got, err)
	}
	r.closed(second)
	r.delete("c0")
	r.wantSpares("something")
}

// ripe leaves a spare that the next Create uses.
func (r recycler) ripe(content string) {
	r.Helper()
	r.create("to-be-spare", content)
	r.delete("to-be-spare")
	r.create("sync", "")
	r.wantSpares(content)
}

func TestANameThatIsTakenKeepsItsFileAndTheSpare(t *testing.T) {
	r := recycling(t, t.TempDir())
	r.create("a", "first")
	r.ripe("a long spare")
	for range 2 { // the second writes over it again
		if err := r.Create(t.Context(), "a", text("second")); !errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("create: %v", err)
		}
		r.wantSpares("second")
	}
	if got := r.read("a"); got != "first" {
		t.Errorf("read %q", got)
	}
	r.create("b", "3rd")
	r.wantSpares("")
	if got := r.read("b"); got != "3rd" {
		t.Errorf("read %q", got)
	}
}

func TestASpareThatGrewTooLargeIsDiscarded(t *testing.T) {
	r := recycling(t, t.TempDir())
	r.create("a", "first")
	r.ripe("a spare")
	if err := r.Create(t.Context(), "a", text(strings.Repeat("x", 1<<20+1))); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("create: %v", err)
	}
	r.wantSpares("")
}

func TestAFailedWriteDiscardsTheSpare(t *testing.T) {
	r := recycling(t, t.TempDir())
	r.ripe("a spare")
	err := r.Create(t.Context(), "a", func(w io.Writer) error {
		_, err := w.Write(make([]byte, 1<<20))
		return errors.Join(err, io.ErrClosedPipe)
	})
	if !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("create: %v", err)
	}
	r.wantSpares("")
	if names, err := r.List(t.Context(), ""); err != nil || fmt.Sprint(names) != "[sync]" {
		t.Errorf("listed %q, error %v", names, err)
	}
}

func TestAFullDiskGetsTheRoomOfTheSparesBack(t *testing.T) {
	r := recycling(t, t.TempDir())
	for _, name := range []string{"a", "b", "deeper/c"} {
		r.create(name, name)
	}
	for _, name := range []string{"a", "b"} {
		r.delete(name)
	}
	full := func(io.Writer) error { return &os.PathError{Op: "write", Err: syscall.ENOSPC} }
	if err := r.Create(t.Context(), "deeper/d", full); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("create: %v", err)
	}
	r.wantSpares("")
	r.create("e", "e")
	r.delete("e")
	r.wantSpares("e")
}

func TestASpareThatSomebodyKeepsACopyOfIsNotWrittenOver(t *testing.T) {
	r := recycling(t, t.TempDir())
	r.create("a", "backed up")
	backup := filepath.Join(t.TempDir(), "backup")
	if err := os.Link(filepath.Join(r.path, "a"), backup); err != nil {
		t.Fatal(err)
	}
	r.delete("a")
	for i := range 2 {
		r.create("b"+strconv.Itoa(i), "something")
	}
	if got, err := os.ReadFile(backup); err != nil || string(got) != "backed up" {
		t.Errorf("the copy reads %q, error %v", got, err)
	}
	r.wantSpares("")
}

func TestSparesAreLimited(t *testing.T) {
	r := recycling(t, t.TempDir())
	fill := func(prefix string, files, length int) (spares int) {
		content := strings.Repeat("x", length)
		for i := range files {
			r.create(prefix+strconv.Itoa(i), content)
		}
		for i := range files {
			r.delete(prefix + strconv.Itoa(i))
		}
		left, err := filepath.Glob(filepath.Join(r.path, ".tmp-*"))
		if err != nil {
			t.Fatal(err)
		}
		return len(left)
	}
	if got := fill("large", 1, 1<<20+1); got != 0 {
		t.Errorf("%d spares of a large file", got)
	}
	if got := fill("medium", 33, 1<<20); got != 32 {
		t.Errorf("%d spares of a MiB", got)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if got := fill("none", 1, 1); got != 0 {
		t.Errorf("%d spares after Close", got)
	}
	r = recycling(t, r.path)
	if got := fill("small", 257, 1); got != 256 {
		t.Errorf("%d spares of a byte", got)
	}
}

func TestASpareThatNobodyTakesGivesWay(t *testing.T) {
	r := recycling(t, t.TempDir())
	r.create("old", "the oldest")
	r.delete("old")
	for range 1025 { // each looks for a spare, but fails before any sync
		fails := func(io.Writer) error { return io.ErrClosedPipe }
		if err := r.Create(t.Context(), "busy/none", fails); !errors.Is(err, io.ErrClosedPipe) {
			t.Fatal(err)
		}
	}
	r.create("busy/one", "")
	r.delete("busy/one")
	r.wantSpares("")
}

func TestLeftoversOfACrashAreNotListedAndGoWithTheNextStart(t *testing.T) {
	path := t.TempDir()
	r := recycling(t, path)
	r.create("jobs/a", "a")
	r.create("jobs/b", "b")
	r.delete("jobs/a")
	r = recycler{t, directory(t, path), path}
	if names, err := r.List(t.Context(), ""); err != nil || fmt.Sprint(names) != "[jobs/b]" {
		t.Errorf("listed %q, error %v", names, err)
	}
	left := func() int {
		entries, err := os.ReadDir(filepath.Join(path, "jobs"))
		if err != nil {
			t.Fatal(err)
		}
		return len(entries) - 1
	}
	if got := left(); got != 1 {
		t.Errorf("%d left over for one who does not say that it is alone", got)
	}
	if err := r.Recycle(); err != nil {
		t.Fatal(err)
	}
	if got := left(); got != 0 {
		t.Errorf("%d left over for one who is alone", got)
	}
}

// Goroutines create and delete files that others read. A late reader finds no file, and never
// another file's content.
func TestFilesAreWholeWhileOthersAreRecycled(t *testing.T) {
	r := recycling(t, t.TempDir())
	content := func(name string) string { return strings.Repeat(name+" ", 300+len(name)*int(name[len(name)-1])) }
	check := func(name string) {
		f, err := r.Open(t.Context(), name)
		if errors.Is(err, checkpoint.ErrNotExist) {
			return
		}
		if err != nil {
			t.Error(err)
			return
		}
		for range 4 {
			got := make([]byte, f.Size())
			if _, err := f.ReadAt(got, 0); err != nil && err != io.EOF || string(got) != content(name) {
				t.Errorf("%s: read %d bytes that begin with %.20q, error %v", name, len(got), got, err)
			}
		}
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}
	var wait sync.WaitGroup
	for worker := range 4 {
		wait.Go(func() {
			for i := range 100 {
				name := fmt.Sprintf("%d-%d", worker, i)
				if err := r.Create(t.Context(), name, text(content(name))); err != nil {
					t.Error(err)
				}
				check(name)
				check(fmt.Sprintf("%d-%d", (worker+1)%4, i))
				if err := r.Delete(t.Context(), fmt.Sprintf("%d-%d", worker, i-1)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wait.Wait()
}

// BenchmarkDirectoryRecycle creates 20 kB files and deletes them 64 at a time, like sweeps.
// Recycling takes 0.64 of the CPU time of new files (median of 8 pairs on ext4, range 0.53 to
// 0.75). Most of the remainder is the two syncs.
func BenchmarkDirectoryRecycle(b *testing.B) {
	const burst = 64
	for _, recycle := range []bool{false, true} {
		b.Run(fmt.Sprintf("recycle=%v", recycle), func(b *testing.B) {
			d, err := checkpoint.Directory(b.TempDir())
			if err == nil && recycle {
				err = d.Recycle()
			}
			if err != nil {
				b.Fatal(err)
			}
			content := bytes.Repeat([]byte("v"), 20<<10)
			n, before := 0, processor.Time()
			b.ReportAllocs()
			for b.Loop() {
				err := d.Create(b.Context(), "file-"+strconv.Itoa(n), func(w io.Writer) error {
					_, err := w.Write(content)
					return err
				})
				if n++; n%burst == 0 {
					for old := n - burst; old < n; old++ {
						err = errors.Join(err, d.Delete(b.Context(), "file-"+strconv.Itoa(old)))
					}
				}
				if err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(processor.Time()-before)/float64(n), "cpu-ns/op")
		})
	}
}
