package server

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/deploy"
	"github.com/weir-run/weir/internal/command/config"
)

const (
	reserveName  = ".weir-reserve" // the storage ignores names that start with a dot
	reserveBytes = 2 << 20
)

// reserveFile is a deploy.Reserve in a checkpoint directory. The size of the file is its only
// state, so JobManagers can share it.
type reserveFile struct {
	mu   sync.Mutex
	path string
	log  *slog.Logger
}

// openReserve returns a filled reserve, or nil if the checkpoint storage is not a directory.
func openReserve(c *config.Config, log *slog.Logger) deploy.Reserve {
	dir := c.Checkpoints.Address
	if dir == "" {
		dir = filepath.Join(c.Data, datadir.Checkpoints)
	} else if !c.Checkpoints.IsDirectory() {
		return nil
	}
	r := &reserveFile{path: filepath.Join(dir, reserveName), log: log}
	r.Refill()
	return r
}

// Release frees half, so that some is left for a retry if a running job takes the space first.
func (r *reserveFile) Release() {
	r.resize(func(f *os.File, size int64) error { return f.Truncate(size / 2) })
}

// Refill writes random bytes, which a file system cannot compress.
func (r *reserveFile) Refill() {
	r.resize(func(f *os.File, size int64) error {
		_, err := io.CopyN(f, rand.Reader, max(reserveBytes-size, 0))
		return err
	})
}

func (r *reserveFile) resize(change func(f *os.File, size int64) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, err := os.OpenFile(r.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		var size int64
		if size, err = f.Seek(0, io.SeekEnd); err == nil {
			err = change(f, size)
		}
		err = errors.Join(err, f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("cannot keep the full disk reserve for cleanup commands; check the free space", "err", err)
	}
}
