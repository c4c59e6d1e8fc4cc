package checkpoint_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/statestore"
	"github.com/weir-run/weir/statestore/checkpoint"
)

// slowDisk takes 1 ms per write, and records the largest burst of bytes without a 2 ms pause.
type slowDisk struct {
	checkpoint.Storage
	burst int
}

func (d *slowDisk) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	return d.Storage.Create(ctx, name, func(out io.Writer) error {
		given, last := 0, time.Now()
		return write(writerFunc(func(p []byte) (int, error) {
			if time.Since(last) >= 2*time.Millisecond {
				given = 0
			}
			time.Sleep(time.Millisecond)
			given, last = given+len(p), time.Now()
			d.burst = max(d.burst, given)
			return out.Write(p)
		}))
	})
}

func TestAFoldGivesADiskALargeKeyGroupPieceByPiece(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := &checkpoint.MemoryStorage{}
		e := entry("key", strings.Repeat("v", 4<<20))
		block := statestore.NewBlockWriter(e.Group, nil)
		block.Add(&e)
		delta := checkpoint.FileRef{Name: "delta", Number: 1}
		err := storage.Create(t.Context(), delta.Name, func(out io.Writer) error {
			w := checkpoint.NewWriter(out)
			return errors.Join(w.Section(checkpoint.KindDelta, 0, e.Group, "", block.Bytes()), w.Close(&delta))
		})
		if err != nil {
			t.Fatal(err)
		}
		disk := &slowDisk{Storage: storage}
		base, err := checkpoint.FoldFiles(t.Context(), disk, "base", nil, []checkpoint.FileRef{delta}, 0, foldGroups, 0)
		if err != nil || base.Length < 4<<20 || disk.burst > 512<<10 {
			t.Errorf("%d of %d bytes at once, error %v", disk.burst, base.Length, err)
		}
	})
}
