// Package smallfile reads and writes the JobManager's metadata files, which fit in memory.
package smallfile

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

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

// Write creates a file, and returns the storage's error unchanged.
func Write(ctx context.Context, storage checkpoint.Storage, name string, body []byte) error {
	return storage.Create(ctx, name, func(w io.Writer) error {
		_, err := w.Write(body)
		return err
	})
}

// Encode returns a line of JSON with the trailer of checkpoint.SealText.
func Encode(word string, format int, value any) ([]byte, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", word, err)
	}
	return checkpoint.SealText(word, format, append(text, '\n')), nil
}

// Decode reverses Encode. It returns checkpoint.ErrNewer for a format above latest, and
// checkpoint.ErrDamaged for other invalid input.
func Decode(word string, latest int, body []byte, into any) error {
	text, _, err := checkpoint.OpenText(word, latest, body)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%w: %w", checkpoint.ErrDamaged, err)
	}
	return nil
}
