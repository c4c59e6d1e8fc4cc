package disk

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore"
)

const (
	// sealImageBytes is how much one seal copies into images, in 1 to 2 ms. The limit is twice the
	// epoch's changes if that is more.
	sealImageBytes = 4 << 20
	// leastImageBytes is the minimum charged for an image, for the cost of creating its file.
	leastImageBytes = 64 << 10
	// imagePause suspends images after a failed write, such as on a full disk.
	imagePause = time.Minute
)

// keeper renews the images of a backend's key groups. It renews one when the changes since exceed
// its size, so images write about as much as has changed, and a recovery replays about as much as
// it reads. It also renews one that pins much disk space. A group with nothing on disk needs none.
type keeper struct {
	job      string // empty: no images are kept
	origin   int64
	from, to functions.KeyGroup
	hand     int // the table examined last

	folded atomic.Uint64         // the last checkpoint that is, or will be, compacted into a base
	busy   atomic.Bool           // a seal's images are neither written nor discarded yet
	paused atomic.Int64          // until this time, in Unix ms
	fault  atomic.Pointer[error] // a disk error that the backend has seen
	writer sync.WaitGroup
}

func (k *keeper) has(m *image) bool { return m.Job == k.job && k.from <= m.Group && m.Group < k.to }

// Follow makes the backend keep images for a job, in the attempt that origin identifies (see
// statestore.Point). Call it once, before any other method.
func (b *Backend) Follow(job string, origin int64) {
	k := &b.keeper
	k.job, k.origin, k.from, k.to = job, origin, b.from, b.from+functions.KeyGroup(len(b.tables))
	b.space.shelf.use(b, true)
}

// Folding reports that changes up to a checkpoint are being compacted into a base. They can no
// longer be replayed, so images that lack them are renewed. Any goroutine may call it.
func (b *Backend) Folding(checkpoint uint64) { b.keeper.folded.Store(checkpoint) }

// Resume fills an empty key group from its image, if that is intact and usable. It returns the
// first checkpoint whose changes must be loaded, or 0 if the group stays empty. Call it like Load.
func (b *Backend) Resume(group functions.KeyGroup, usable func(statestore.Point) bool) (since uint64, err error) {
	at, err := b.place(group)
	if err != nil {
		return 0, err
	}
	shelf := &b.space.shelf
	m, on := shelf.lend(groupOf{b.keeper.job, group})
	if m == nil {
		return 0, nil
	}
	t := newTable(group, &b.account, &b.space.file)
	if !usable(m.Point) || m.Lapsed > time.Now().UnixMilli() { // a fast clock expired entries too early
		t.extents = m.Extents // so that free releases them
	} else if err := t.restore(m, on); err != nil {
		shelf.log.Warn("key group image is unusable; restoring from the checkpoint", "key_group", group, "err", describe(m.path, err))
	} else {
		*at, t.imaged = t, true
		if err := new(mover).fit(t); err != nil {
			return 0, b.failed(fmt.Errorf("resume key group %d: %w", group, err))
		}
		return m.Point.Checkpoint, nil
	}
	shelf.put(groupOf{m.Job, group}, nil)
	return 0, t.free()
}

// DropImages removes a job's images at obsolete points, including those of key groups that this
// backend does not have. It needs no call of Follow.
func (b *Backend) DropImages(job string, obsolete func(statestore.Point) bool) {
	b.space.shelf.drop(func(m *shelved) bool { return m.Job == job && obsolete(m.Point) })
}

// Holds reports whether a key group has entries of a state. Call it like Load.
func (b *Backend) Holds(group functions.KeyGroup, state uint16) bool {
	return b.tables[group-b.from].keptOf(state).Keys > 0
}

// failed records a disk error, so that this backend's images are not resumed.
func (b *Backend) failed(err error) error {
	if errors.Is(err, ErrDisk) {
		b.keeper.fault.Store(&err)
	}
	return err
}

// keep takes the images that are due at a seal. They are written when it is committed.
func (b *Backend) keep(s *statestore.Sealed) {
	k, changed := &b.keeper, int64(0)
	for _, block := range s.Blocks {
		b.tables[block.Group-b.from].behind += int64(len(block.Bytes))
		changed += int64(len(block.Bytes))
	}
	if k.job == "" || b.err != nil || k.busy.Load() || time.Now().UnixMilli() < k.paused.Load() {
		return
	}
	var images []*image
	left := max(sealImageBytes, 2*changed)
	for _, t := range b.due() {
		images = append(images, t.image(k.job))
		t.imaged, t.behind, t.freed = true, 0, 0
		if left -= max(t.imageBytes(), leastImageBytes); left <= 0 {
			break
		}
	}
	if len(images) == 0 {
		return
	}
	k.busy.Store(true)
	s.Committed = func(checkpoint uint64) {
		committed := images
		images = nil
		k.writer.Go(func() { b.shelve(committed, checkpoint) })
	}
	s.Release = func() {
		for _, m := range images {
			b.space.shelf.discard(m)
			k.busy.Store(false)
		}
	}
}

// due returns those of the next candidate tables whose images need renewal, oldest first.
func (b *Backend) due() []*table {
	k := &b.keeper
	var tables []*table
	at := map[*table]uint64{}
	for range min(len(b.tables), candidates) {
		k.hand = (k.hand + 1) % len(b.tables)
		t := b.tables[k.hand]
		if t == nil || t.taken == 0 && !t.imaged {
			continue
		}
		p := b.space.shelf.point(groupOf{k.job, t.group})
		if p.Origin != k.origin || p.Checkpoint <= k.folded.Load() || t.behind > max(t.imageBytes(), leastImageBytes) || t.outgrown() {
			tables, at[t] = append(tables, t), p.Checkpoint
		}
	}
	slices.SortFunc(tables, func(x, y *table) int { return cmp.Compare(at[x], at[y]) })
	return tables
}

// outgrown reports whether the image pins much disk space that the table no longer needs.
func (t *table) outgrown() bool { return t.imaged && t.freed > t.taken/2+minExtentBytes }

// letGo drops an image that pins expired data, because an idle task may never renew it.
func (b *Backend) letGo(t *table) {
	if t != nil && t.outgrown() {
		b.space.shelf.put(groupOf{b.keeper.job, t.group}, nil)
		t.freed = 0
	}
}

// shelve writes the images of a committed seal. If their epoch failed and was merged into the next,
// they hold only part of the checkpoint's changes.
func (b *Backend) shelve(images []*image, checkpoint uint64) {
	k, shelf := &b.keeper, &b.space.shelf
	defer k.busy.Store(false)
	var err error
	for _, m := range images {
		m.Point = statestore.Point{Origin: k.origin, Checkpoint: checkpoint}
		if err == nil {
			err = m.write(b.space.file.dir, shelf.boot)
		}
		of := groupOf{m.Job, m.Group}
		if err != nil { // drop the previous image too, which may hold the missing space
			shelf.discard(m)
			m = nil
		}
		shelf.put(of, m)
	}
	if err != nil {
		k.paused.Store(time.Now().Add(imagePause).UnixMilli())
		shelf.log.Warn("cannot write key group image; recovery may be slower", "err", describe(b.space.file.dir, err))
	}
}

// leave waits for image writes. After a disk error it drops the backend's images, and if the disk
// is full, also those that no task uses.
func (b *Backend) leave() {
	k, shelf := &b.keeper, &b.space.shelf
	k.writer.Wait()
	shelf.use(b, false)
	_ = b.failed(b.err) // already returned to the caller
	fault := k.fault.Load()
	if fault == nil {
		return
	}
	if shelf.drop(func(m *shelved) bool { return k.has(m.image) }); full(*fault) {
		shelf.sweep(1)
	}
}
