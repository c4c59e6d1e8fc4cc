package checkpoint

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

const (
	// blockBytes is the size of one write, large enough to amortize the system call.
	blockBytes = 512 << 10
	// smallBytes is the initial buffer size. With a whole block for each small checkpoint, a nearly
	// idle server would collect garbage every few requests.
	smallBytes = 32 << 10
	// directAlign aligns a direct write's offset, length and buffer. No device requires more.
	directAlign = 4 << 10
)

// blockWriter writes a file in large blocks. A file larger than one block bypasses the page cache
// (O_DIRECT) if the file system allows it: checkpoints are rarely read soon, caching costs 3 to 10
// times the CPU of the write, and it would evict the pages of a broker on the same machine. See
// BenchmarkDirectoryCreate16MiB.
type blockWriter struct {
	file   *os.File
	blocks *sync.Pool // of *[]byte, whole blocks
	small  []byte
	whole  *[]byte // nil while small is enough
	block  []byte  // small or whole, aligned
	used   int
	direct bool // writes bypass the page cache
	full   bool // a whole block was written, so O_DIRECT has been tried
}

func newBlockWriter(blocks *sync.Pool) *blockWriter {
	return &blockWriter{blocks: blocks, small: aligned(smallBytes)}
}

// aligned allocates a buffer for direct writes.
func aligned(size int) []byte {
	room := make([]byte, size+directAlign)
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(room)))) & (directAlign - 1)
	return room[skip : skip+size : skip+size]
}

// reset releases the previous file's block and starts a new file, which may be nil.
func (w *blockWriter) reset(file *os.File) {
	if w.whole != nil {
		w.blocks.Put(w.whole)
	}
	w.file, w.whole, w.block, w.used, w.direct, w.full = file, nil, w.small, 0, false, false
}

// grow switches from the small buffer to a whole block.
func (w *blockWriter) grow() {
	whole, ok := w.blocks.Get().(*[]byte)
	if !ok {
		room := aligned(blockBytes)
		whole = &room
	}
	w.whole = whole
	copy(*whole, w.block[:w.used])
	w.block = *whole
}

// Write buffers p, and writes each block that fills up.
func (w *blockWriter) Write(p []byte) (int, error) {
	taken := 0
	for taken < len(p) {
		n := copy(w.block[w.used:], p[taken:])
		w.used += n
		taken += n
		if w.used < len(w.block) {
			break
		}
		if w.whole == nil {
			w.grow()
			continue
		}
		if !w.full {
			w.full, w.direct = true, setDirect(w.file, true) == nil
		}
		if err := w.write(w.block); err != nil {
			return taken, err
		}
		w.used = 0
	}
	return taken, nil
}

// flush writes the buffered bytes. An unaligned tail goes through the page cache.
func (w *blockWriter) flush() error {
	aligned := w.used &^ (directAlign - 1)
	if w.direct && aligned > 0 {
		if err := w.write(w.block[:aligned]); err != nil {
			return err
		}
		copy(w.block, w.block[aligned:w.used])
		w.used -= aligned
	}
	if w.used == 0 {
		return nil
	}
	if err := w.buffered(); err != nil {
		return err
	}
	_, err := w.file.Write(w.block[:w.used])
	return err
}

func (w *blockWriter) write(b []byte) error {
	n, err := w.file.Write(b)
	if !w.direct || !errors.Is(err, syscall.EINVAL) {
		return err
	}
	// O_DIRECT was accepted, but the file system or device has stricter requirements.
	if err := w.buffered(); err != nil {
		return err
	}
	_, err = w.file.Write(b[n:])
	return err
}

// buffered turns direct writes off.
func (w *blockWriter) buffered() error {
	if !w.direct {
		return nil
	}
	w.direct = false
	return setDirect(w.file, false)
}
