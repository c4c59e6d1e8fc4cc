package checkpoint_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestLargeBlocksOfADirectoryAreRestoredAsTheyWereWritten(t *testing.T) {
	// Small ones stand between the large, none begins at a page, and the last ends in the last page of the file.
	sizes := []int{1<<20 + 1, 17, 256 << 10, 3<<20 - 5, 0, 300_001, 2<<20 + 100}
	groups, dir := functions.KeyGroup(len(sizes)), t.TempDir()
	content := func(group functions.KeyGroup) []byte {
		b := make([]byte, sizes[group])
		_, _ = rand.NewChaCha8([32]byte{byte(group)}).Read(b) // it never fails
		return b
	}
	storage, err := checkpoint.Directory(dir)
	if err != nil {
		t.Fatal(err)
	}
	m := &checkpoint.Manifest{Bases: []checkpoint.FileRef{writeBlocks(t, storage, checkpoint.KindBase, "base", groups, content)}}
	restore := func() error {
		return checkpoint.Restore(t.Context(), storage, m, 0, groups, func(group functions.KeyGroup, block []byte) error {
			if !bytes.Equal(block, content(group)) {
				t.Errorf("key group %d has other bytes", group)
			}
			return nil
		})
	}
	if err := restore(); err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(filepath.Join(dir, "base"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.WriteAt([]byte("damage"), 3<<20)
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
	if err := restore(); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Errorf("with a damaged block: %v", err)
	}
}
