package checkpoint

import (
	"errors"
	"os"
	"sync"
)

// directReadBytes is from which size on a block is worth a request of its own to the disk. Smaller ones gain from what the kernel reads ahead, which is
// 128 KiB and more.
const directReadBytes = 256 << 10

// directoryFile is an open file of a DirectoryStorage.
type directoryFile struct {
	*os.File
	path   string
	size   int64
	spares *spares

	opening sync.Once
	direct  *os.File // the same for readDirect; nil before, and where there is none
}

func (f *directoryFile) Size() int64 { return f.size }

// readDirect reads n bytes past the page cache (O_DIRECT, open(2)), into memory that it replaces when there is too little. Nil where that cannot
// be done or the cache is known to have them, and after any error: ReadAt then does it, or says what is wrong. It is for who reads much, and once: a restore
// through the page cache takes fresh memory for its state twice over (scenario state).
func (f *directoryFile) readDirect(memory *[]byte, at int64, n int) []byte {
	if n < directReadBytes || cached(f.File, at, n) {
		return nil
	}
	f.opening.Do(func() { f.direct, _ = openDirect(f.File) }) // some file systems cannot
	if f.direct == nil {
		return nil
	}
	skip := int(at % directAlign)
	size := (skip + n + directAlign - 1) &^ (directAlign - 1)
	if cap(*memory) < size || misaligned(*memory) != 0 {
		*memory = aligned(size + size/8) // the next key group is about as large
	}
	b := (*memory)[:size]
	if got, _ := f.direct.ReadAt(b, at-int64(skip)); got < skip+n { // the file may end within the last page
		return nil
	}
	return b[skip : skip+n : skip+n]
}

// Close ends reading, the first time.
func (f *directoryFile) Close() error {
	err := f.File.Close()
	if errors.Is(err, os.ErrClosed) {
		return err
	}
	if f.opening.Do(func() {}); f.direct != nil {
		err = errors.Join(err, f.direct.Close())
	}
	f.spares.closed(f.path)
	return err
}
