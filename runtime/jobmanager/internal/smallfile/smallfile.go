// Package smallfile reads the JobManager's metadata files, which fit in memory.
package smallfile

import (
	"context"
	"fmt"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// Read returns the first limit bytes of a file. A longer file then fails its checksum.
func Read(ctx context.Context, storage checkpoint.Storage, name string, limit int64) ([]byte, error) {
	file, err := storage.Open(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	defer file.Close()
	body := make([]byte, min(file.Size(), limit))
	if n, err := file.ReadAt(body, 0); n < len(body) { // a closed connection is io.EOF too
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return body, nil
}
