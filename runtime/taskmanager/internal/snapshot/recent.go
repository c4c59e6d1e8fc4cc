package snapshot

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/weir-run/weir/statestore/checkpoint"
)

const (
	// recentBytes and recentFiles limit what a Recent holds.
	recentBytes = 16 << 20
	recentFiles = 512
	// recentFileBytes is the largest file that it keeps. Reading a larger one back costs little in
	// requests per byte.
	recentFileBytes = 2 << 20
)

// Recent is a Storage that keeps the small files that it has written, so that their compaction needs
// no read requests. It drops the oldest first, and is safe for concurrent use.
type Recent struct {
	checkpoint.Storage
	// Enabled is set before the first call. Without it, nothing is kept.
	Enabled bool

	mu    sync.Mutex
	files []recentFile // oldest first
	bytes int
}

type recentFile struct {
	name    string
	content []byte
}

// Create implements checkpoint.Storage.
func (r *Recent) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if !r.Enabled {
		return r.Storage.Create(ctx, name, write)
	}
	var tee teeWriter
	err := r.Storage.Create(ctx, name, func(out io.Writer) error {
		tee = teeWriter{out: out}
		return write(&tee)
	})
	if err != nil || tee.written > recentFileBytes {
		return err
	}
	content := slices.Concat(tee.pieces...)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.files, r.bytes = append(r.files, recentFile{name, content}), r.bytes+len(content)
	for r.bytes > recentBytes || len(r.files) > recentFiles {
		r.remove(0)
	}
	return nil
}

// Take removes the kept ones of some files, and returns them by name.
func (r *Recent) Take(refs ...checkpoint.FileRef) map[string][]byte {
	if !r.Enabled {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	taken := map[string][]byte{}
	for _, ref := range refs {
		if i := slices.IndexFunc(r.files, func(f recentFile) bool { return f.name == ref.Name }); i >= 0 {
			taken[ref.Name] = r.files[i].content
			r.remove(i)
		}
	}
	return taken
}

func (r *Recent) remove(i int) {
	r.bytes -= len(r.files[i].content)
	r.files = slices.Delete(r.files, i, i+1)
}

// teeWriter copies the first recentFileBytes of a file.
type teeWriter struct {
	out     io.Writer
	pieces  [][]byte
	written int
}

func (t *teeWriter) Write(p []byte) (int, error) {
	if t.written += len(p); t.written <= recentFileBytes {
		t.pieces = append(t.pieces, slices.Clone(p))
	}
	return t.out.Write(p)
}
