package smallfile

import (
	"context"
	"fmt"
	"io"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

// disconnected is a storage whose connection closes after a file is opened.
type disconnected struct{ checkpoint.Storage }

func (d disconnected) Open(context.Context, string) (checkpoint.File, error) { return d, nil }
func (disconnected) ReadAt([]byte, int64) (int, error)                       { return 0, fmt.Errorf("GET: %w", io.EOF) }
func (disconnected) Size() int64                                             { return 4 }
func (disconnected) Close() error                                            { return nil }

func TestClosedConnectionIsNotTheEndOfTheFile(t *testing.T) {
	if body, err := Read(t.Context(), disconnected{}, "record", 100); err == nil {
		t.Errorf("read %q, want an error", body)
	}
}
