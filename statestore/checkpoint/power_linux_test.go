package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// platter intercepts syncs to track what is durable in a real directory. After a power loss, each
// name independently is either current or as last synced, and unsynced content is torn.
type platter struct {
	t      *testing.T
	random *rand.Rand
	root   uint64
	open   map[uint64]*os.File          // by inode; kept open so that no number is reused
	bytes  map[uint64][]byte            // of files, as synced
	names  map[uint64]map[string]uint64 // of directories, as synced
}

// inode opens what is at a path, and returns its number.
func (p *platter) inode(path string) uint64 {
	f := must(os.Open(path))
	number := must(f.Stat()).Sys().(*syscall.Stat_t).Ino
	if p.open[number] != nil {
		_ = f.Close() // opened for reading
		return number
	}
	p.open[number] = f
	p.t.Cleanup(func() { _ = f.Close() })
	return number
}

func pathOf(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

func (p *platter) isDir(inode uint64) bool { return must(p.open[inode].Stat()).IsDir() }

func (p *platter) content(inode uint64) []byte { return must(os.ReadFile(pathOf(p.open[inode]))) }

func (p *platter) entries(inode uint64) map[string]uint64 {
	dir, entries := pathOf(p.open[inode]), map[string]uint64{}
	for _, e := range must(os.ReadDir(dir)) {
		entries[e.Name()] = p.inode(dir + "/" + e.Name())
	}
	return entries
}

func (p *platter) sync(f *os.File) {
	if inode := p.inode(pathOf(f)); p.isDir(inode) {
		p.names[inode] = p.entries(inode)
	} else {
		p.bytes[inode] = p.content(inode)
	}
}

// fail adds to files a possible state of a directory after a power loss now.
func (p *platter) fail(dir uint64, prefix string, files map[string][]byte) {
	now, synced := p.entries(dir), p.names[dir]
	all := maps.Clone(now)
	maps.Copy(all, synced)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		inode, there := []map[string]uint64{now, synced}[p.random.IntN(2)][name]
		switch {
		case !there:
		case p.isDir(inode):
			p.fail(inode, prefix+name+"/", files)
		default:
			files[prefix+name] = p.torn(p.bytes[inode], p.content(inode))
		}
	}
}

// torn returns a prefix of the new content, followed by the rest of the old.
func (p *platter) torn(synced, now []byte) []byte {
	if bytes.Equal(synced, now) {
		return now
	}
	cut := p.random.IntN(len(now) + 1)
	return slices.Concat(now[:cut], synced[min(cut, len(synced)):])
}

// newPlatter intercepts the syncs of an empty directory, and calls look before each.
func newPlatter(t *testing.T, d *DirectoryStorage, look func()) *platter {
	p := &platter{t: t, random: rand.New(rand.NewPCG(1, 2)), open: map[uint64]*os.File{}, bytes: map[uint64][]byte{}, names: map[uint64]map[string]uint64{}}
	p.root = p.inode(d.root)
	d.syncs = func(f *os.File) error { look(); p.sync(f); return nil }
	return p
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// outage writes and deletes files, and simulates a power loss at every sync and within every file.
type outage struct {
	*platter
	whole map[string][]byte // every file that was begun
	owed  map[string]bool   // acknowledged and not deleted
	tears int               // torn files seen under temporary names
}

func (o *outage) look() {
	for range 3 {
		files := map[string][]byte{}
		o.fail(o.root, "", files)
		for name, content := range files {
			if want, named := o.whole[name]; named && !bytes.Equal(content, want) {
				o.t.Fatalf("%s is torn: %q", name, content)
			} else if !named && !strings.HasPrefix(filepath.Base(name), tempPrefix) {
				o.t.Fatalf("%s is left, and nothing will sweep it", name)
			} else if !named && !slices.ContainsFunc(slices.Collect(maps.Values(o.whole)), func(b []byte) bool { return bytes.Equal(b, content) }) {
				o.tears++
			}
		}
		for name := range o.owed {
			if files[name] == nil {
				o.t.Fatalf("%s was acknowledged, and is lost", name)
			}
		}
	}
}

// create writes a file; one in five fails half way.
func (o *outage) create(name string, by func(write func(io.Writer) error) error) {
	content, fails := bytes.Repeat([]byte(name), 1+o.random.IntN(8)), o.random.IntN(5) == 0
	o.whole[name] = content
	err := by(func(w io.Writer) error {
		half := len(content) / 2
		if _, err := w.Write(content[:half]); err != nil {
			return err
		}
		if err := w.(*blockWriter).flush(); err != nil { // as if the file had several blocks
			return err
		}
		w.(*blockWriter).used = 0
		if o.look(); fails {
			return syscall.EIO
		}
		_, err := w.Write(content[half:])
		return err
	})
	if fails != errors.Is(err, syscall.EIO) || !fails && err != nil {
		o.t.Fatalf("create %s: %v", name, err)
	}
	if !fails {
		o.owed[name] = true
	}
}

func TestALossOfPowerAtAnyMomentTearsNoFileThatHasItsNameAndLosesNoneThatWasAcknowledged(t *testing.T) {
	for _, way := range []string{"unnamed", "recycled", "temporary"} {
		t.Run(way, func(t *testing.T) {
			root := t.TempDir()
			d := must(Directory(root))
			o := &outage{whole: map[string][]byte{}, owed: map[string]bool{}}
			o.platter = newPlatter(t, d, o.look)
			if way == "recycled" {
				if err := d.Recycle(); err != nil {
					t.Fatal(err)
				}
			}
			for n := range 30 {
				name := fmt.Sprintf("jobs/%d/file-%d", o.random.IntN(2), n)
				o.create(name, func(write func(io.Writer) error) error {
					if way != "temporary" {
						return d.Create(t.Context(), name, write)
					}
					path := filepath.Join(root, name)
					return errors.Join(d.createTemp(path, filepath.Dir(path), write), ignoreMissing(d.syncDir(filepath.Dir(path))))
				})
				for o.look(); len(o.owed) > o.random.IntN(8); o.look() {
					oldest := slices.Min(slices.Collect(maps.Keys(o.owed)))
					delete(o.owed, oldest)
					if err := d.Delete(t.Context(), oldest); err != nil {
						t.Fatal(err)
					}
				}
			}
			if o.tears == 0 && (way == "temporary" || d.spares.on) {
				t.Error("nothing was torn")
			}
		})
	}
}

func TestALossOfPowerBringsBackNoManifestWhoseFilesWereSwept(t *testing.T) {
	d := must(Directory(t.TempDir()))
	data := func(number uint64) string { return fmt.Sprint("jobs/ab12/data/", number) }
	var p *platter
	look := func() {
		for range 20 {
			files := map[string][]byte{}
			p.fail(p.root, "", files)
			for name := range files {
				if number, is := manifestNumber("jobs/ab12/", name); is && files[data(number)] == nil {
					t.Fatalf("%s is there, and %s is not", name, data(number))
				}
			}
		}
	}
	p = newPlatter(t, d, look)
	log := OpenLog(d, "jobs/ab12")
	must(log.Latest(t.Context()))
	for number := uint64(1); number <= 3; number++ {
		err := errors.Join(
			d.Create(t.Context(), data(number), func(w io.Writer) error { _, err := io.WriteString(w, "state"); return err }),
			log.Append(t.Context(), &Manifest{Number: number, Deltas: []FileRef{{Name: data(number)}}}),
			log.Sweep(t.Context(), number, func(string) bool { return false }))
		if err != nil {
			t.Fatal(err)
		}
		look()
	}
}

// Callers that repeat a write take ErrExists for success.
func TestATakenNameIsReportedOnlyOnceItIsDurable(t *testing.T) {
	d, err := Directory(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	var failure error = syscall.EIO
	d.syncs = func(f *os.File) error {
		if stat, err := f.Stat(); err != nil || stat.IsDir() {
			return failure
		}
		return nil
	}
	for range 2 {
		if err := d.Create(t.Context(), "a", writeBytes(nil)); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrExists) {
			t.Fatalf("while the directory cannot be synced: %v", err)
		}
	}
	failure = nil
	if err := d.Create(t.Context(), "a", writeBytes(nil)); !errors.Is(err, ErrExists) {
		t.Errorf("afterwards: %v", err)
	}
}
